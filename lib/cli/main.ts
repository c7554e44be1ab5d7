#!/usr/bin/env node
/**
 * The `halod` command. Each subcommand loads its own code only when it runs. So `halod --help` is quick: it only needs this
 * file, the table of options and commander.
 */
import { createRequire } from 'node:module';
import { Command, CommanderError, InvalidArgumentError, Option } from 'commander';
import { LIMITS } from '../base/limits.js';
import { suggestion } from '../base/nearest.js';
import type { OptionSpec } from '../config/kinds.js';
import type { Launcher } from '../config/openness.js';
import { OPTION_GROUPS } from '../config/options.js';
import { formatBytes, formatDuration } from '../config/values.js';
import { EXIT, UsageError } from './failure.js';
import { escapedLines, type FailureFormat, printJsonError, reportFailure } from './output.js';
import { catchHangups } from './start/hangup.js';

const { version } = createRequire(import.meta.url)('halod/package.json') as { version: string };

/** Advice for words that people may try as a command, although halod has none of that name. */
const COMMAND_HINTS = new Map([
  ['history', 'did you mean subscribe CHANNEL --after start?'],
  ['presence', 'ask a node with GET /v1/presence/CHANNEL'],
  ['pub', 'did you mean publish?'],
  ['sub', 'did you mean subscribe?'],
  ['stop', 'did you mean drain?'],
]);

/** The nodes of `halod cluster` share one machine, so 32 are enough. */
const parseLocalNodes = wholeNumber(1, 32);
const parsePort = wholeNumber(0, 65_535);
const parseMembers = wholeNumber(1, LIMITS.membersMax);
const parseCount = wholeNumber(1, 1_000_000_000);

const prepare = lazy('prepareOptions', () => import('./prepare.js'));

const program = new Command('halod')
  .description('Real-time messages to browsers, from nodes that find each other by gossip.')
  .version(version, '-V, --version', 'print the version')
  .helpOption('-h, --help', 'show help')
  .helpCommand(false)
  .configureHelp({ showGlobalOptions: false })
  .showHelpAfterError('(see halod --help)')
  .configureOutput({ outputError: (text, write) => write(escapedLines(text)) })
  .exitOverride()
  .addHelpText(
    'after',
    `
Without a command halod runs dev: one open node on http://127.0.0.1:7400, in memory, with a web console at /console.

  halod                                            start a node
  halod dev --port 7401 --seed 127.0.0.1:7400      start a second one that joins it
  halod subscribe room:1                           read a channel
  halod publish room:1 '{"text":"hi"}'             write to it

Exit codes: 0 done, 1 failed, 2 wrong usage.`,
  );

const NODE_HELP = `
Each option can also be set as HALOD_NAME in the environment (HALOD_PORT, HALOD_CLUSTER_SECRET) or as a key of the
file given with --config. A flag wins over the environment, and the environment over the file. HALOD_LOG=* writes a log
to stderr.

halod start keeps its history on disk, so that it survives even if all nodes are killed together. halod dev, and a node
on port 0, do so only with --data. If a node can no longer write history, for example because the disk is full, it stops
at once and exits with 1.

SIGTERM or SIGINT hands over slots and moves clients, then exits with 0; a second signal exits at once.
SIGHUP reads secrets and certificates again, from their files and the config file.`;

program
  .command('dev', { isDefault: true })
  .summary('start an open node for development (the default command)')
  .description('start an open node for development, which serves only this machine and refuses forwarded requests');
program
  .command('start')
  .summary('start a node for real use')
  .description('start a node for real use, which needs credentials and stores on disk');
for (const command of program.commands) addNodeOptions(command, command.name() as Launcher);

program
  .command('cluster')
  .description('start several nodes on this machine, each in its own process, for development')
  .argument('[N]', 'number of nodes (default: 3)', parseLocalNodes)
  .option('--min <N>', 'with --max: minimum number of nodes (default: --copies)', parseLocalNodes)
  .option('--max <N>', 'start and remove nodes as the load changes, up to this many', parseLocalNodes)
  .option('--port <PORT>', 'port of the first node; the others use the next ones; 0 picks free ports', parsePort, 7400)
  .option('--copies <N>', 'number of nodes that store each slot')
  .option('--acks <K>', 'number of copies that must be stored before a publish is acknowledged')
  .option('--slots <N>', 'number of hash buckets for channels')
  .option('--history <N>', 'messages kept for each channel')
  .option('--assets <DIR>', 'serve the files in this directory on every node')
  .option('--target-clients <N>', 'clients that a node should serve at most')
  .option('--target-cpu <PERCENT>', 'percent of a processor core that a node should use at most')
  .option('--json', 'print one JSON object per line')
  .addHelpText('after', '\nCtrl-C stops all of them. Set other options of halod start in the environment.')
  .hook('preAction', catchHangups)
  .action(lazy('runCluster', () => import('./start/cluster.js')));

withCommonOptions(program.command('publish'))
  .description('publish one message to a channel and wait until it is stored')
  .argument('<CHANNEL>', 'the channel; @alice is the channel of user alice')
  .argument('<DATA>', 'JSON or plain text; - publishes each line of standard input')
  .option('--id <ID>', 'makes a retry harmless: a channel keeps only one message with this id')
  .option('--text', 'treat DATA as text even if it is JSON, and publish blank lines too')
  .option('--end', 'make this the last message of the channel, as for the last line of a log')
  .option('--key <KEY>', "make DATA the value of this key in the channel's state; null removes the key")
  .option('--if-absent', 'with --key: fail if the key has a value')
  .option('--replaces <ID>', 'edit the message with this id')
  .option('--as <USER>', 'the user that readers see as the sender')
  .action(lazy('runPublish', () => import('./publish.js')));

withCommonOptions(program.command('subscribe'))
  .description('print the messages of channels as they arrive, until the channels end or Ctrl-C')
  .argument('[CHANNEL...]', 'one or more channels')
  .option('--match <PATTERN>', 'instead of channels: all that match, with * for any characters')
  .option('--after <POSITION>', 'now, start (the oldest message kept) or a position', 'now')
  .option('--last <N>', 'begin with this many of the newest messages', parseCount)
  .option('--user <USER>', 'connect as this user, and also read the channel @USER')
  .option('--count <N>', 'stop after this many messages', parseCount)
  .action(lazy('runSubscribe', () => import('./subscribe.js')));

withCommonOptions(program.command('delete'))
  .description('delete a message of a channel, or all of them')
  .argument('<CHANNEL>', 'the channel')
  .argument('[ID]', 'the id of the message; without it the whole history is deleted')
  .option('--as <USER>', "delete the message only if it is this user's")
  .action(lazy('runDelete', () => import('./delete.js')));

withCommonOptions(program.command('status'))
  .description('show the nodes of a cluster and how the slots are spread over them')
  .action(lazy('runStatus', () => import('./status.js')));

withCommonOptions(program.command('state'))
  .description('show the value of each key of a channel, or of all channels that match')
  .argument('[CHANNEL]', 'the channel')
  .option('--match <PATTERN>', 'instead of a channel: all that match, with * for any characters')
  .action(lazy('runState', () => import('./state.js')));

withListOptions(program.command('channels'), 'rate, readers, bytes or keys')
  .description('list the channels of the cluster, or show one with its readers, state and messages')
  .argument('[CHANNEL]', 'the channel to show')
  .action(lazy('runChannels', () => import('./inspect.js')));

withListOptions(program.command('users'), 'connections or backlog')
  .description('list the connected users, or show one with connections, refusals, gaps and disconnects')
  .argument('[USER]', 'the user to show')
  .action(lazy('runUsers', () => import('./inspect.js')));

withCommonOptions(program.command('groups'))
  .description('list the groups of workers, with the messages that each has not acknowledged')
  .summary('list the groups of workers, or run the dead letters of one again')
  .argument('[ACTION]', 'retry: run the dead letters of the group NAME again')
  .argument('[NAME]', 'the group')
  .action(lazy('runGroups', () => import('./groups.js')));

withCommonOptions(program.command('why'))
  .description('say why a user does or does not get the messages of a channel')
  .argument('<USER>', 'the user')
  .argument('<CHANNEL>', 'the channel')
  .action(lazy('runWhy', () => import('./inspect.js')));

withCommonOptions(program.command('locate'))
  .description('show the slot of a channel, its owner and its copies')
  .argument('<CHANNEL>', 'the channel; @alice shows where user alice is served')
  .action(lazy('runLocate', () => import('./locate.js')));

withCommonOptions(program.command('trace'))
  .description('follow a message through the cluster: how long it took to store, and to deliver at each node')
  .argument('<CHANNEL>', 'the channel; the next message in it is followed')
  .argument('[DATA]', 'publish this and follow it; readers of the channel get it too')
  .action(lazy('runTrace', () => import('./trace.js')));

withCommonOptions(program.command('plan'))
  .description('show what a change of the cluster would move, without changing anything')
  .option('--add <N>', 'simulate N nodes joining', parseMembers)
  .option(
    '--remove <ID>',
    'simulate this node leaving: its id, the beginning of its id, or its address; repeatable',
    collect,
    [],
  )
  .option('--weight <ID=N>', 'simulate another weight for this node; repeatable', collect, [])
  .action(lazy('runPlan', () => import('./plan.js')));

withCommonOptions(program.command('drain'), 'the node that is to leave')
  .description('ask a node to hand over its slots, move its clients and exit')
  .option('--no-wait', 'do not wait until the node is gone')
  .action(lazy('runDrain', () => import('./drain.js')));

withCommonOptions(program.command('forget'))
  .description('declare failed nodes gone for good, so that they no longer block publishes and backups')
  .argument('<NODE...>', 'the ids of the nodes, as halod status shows them')
  .action(lazy('runForget', () => import('./forget.js')));

withCommonOptions(program.command('backup'))
  .description('write the history and the revocations of all nodes to a file; fails if anything may be missing')
  .argument('<FILE>', 'the file; - is standard output')
  .option('--partial', 'save what the nodes that answer have, even if messages may be missing')
  .action(lazy('runBackup', () => import('./backup/backup.js')));

program
  .command('restore')
  .description('restore a backup into the directory of a stopped node, which sends it to the others when it starts')
  .argument('<FILE>', 'a file written by halod backup')
  .requiredOption('--data <DIR>', 'the --data of the node, which is .halod/PORT by default')
  .option('--json', 'print one JSON object')
  .action(lazy('runRestore', () => import('./backup/restore.js')));

withCommonOptions(program.command('disconnect'))
  .description('end all connections of a user, on all nodes; the user may connect again')
  .argument('<USER>', 'the user')
  .action(lazy('runDisconnect', () => import('./revoke.js')));

withCommonOptions(program.command('kick'))
  .description("end a user's access to a channel, until a later token or your app allows it again")
  .argument('<USER>', 'the user')
  .argument('<CHANNEL>', 'the channel')
  .option('--for <TIME>', 'ban the user for this long, even with a newer token; 0 lifts an earlier ban')
  .action(lazy('runKick', () => import('./revoke.js')));

withCommonOptions(program.command('revoke'))
  .description('make tokens invalid before they expire, and end the connections that use them')
  .option('--user <USER>', 'tokens of this user that were issued until now')
  .option('--id <ID>', 'the token with this id (jti)')
  .option('--before <TIME>', 'tokens that were issued until this time: 2026-12-31T12:00Z, or seconds since 1970')
  .action(lazy('runRevoke', () => import('./revoke.js')));

program
  .command('token')
  .description('create a token for a client')
  .requiredOption('--user <USER>', 'the user that the token is for')
  .addOption(new Option('--token-secret <S>', "the nodes' --token-secret").env('HALOD_TOKEN_SECRET'))
  .addOption(new Option('--token-secret-file <FILE>', 'a file that contains it').env('HALOD_TOKEN_SECRET_FILE'))
  .addOption(
    new Option('--token-audience <NAME>', "the nodes' --token-audience, if they have one").env('HALOD_TOKEN_AUDIENCE'),
  )
  .addOption(
    new Option('--token-issuer <NAME>', "the nodes' --token-issuer, if they have one").env('HALOD_TOKEN_ISSUER'),
  )
  .hook('preAction', prepare)
  .option('--expires <TIME>', 'how long the token is valid: 90s, 15m, 12h', '1h')
  .option('--sub <PATTERN>', 'a channel it may subscribe to, where * matches anything; repeatable', collect, [])
  .option('--pub <PATTERN>', 'a channel it may publish to; repeatable', collect, [])
  .option('--socket <NAME>', 'a socket it may open; repeatable', collect, [])
  .option('--json', 'print one JSON object')
  .addHelpText(
    'after',
    '\nWithout --sub and --pub the token allows no shared channel by itself, and its user can read only their own, such as @alice.',
  )
  .action(lazy('runToken', () => import('./token.js')));

withApiKeyOptions(program.command('key'))
  .description('derive a key from the API key that allows only some calls; send it in place of the API key')
  .requiredOption('--allow <RIGHT...>', 'a right; repeatable')
  .option('--json', 'print one JSON object')
  .hook('preAction', prepare)
  .addHelpText(
    'after',
    `
Rights:
  metrics           read /metrics and the status of the cluster
  inspect           list channels, users and groups, but read no messages
  publish:PATTERN   publish to these channels; * matches anything, but only @* matches @alice, and only #* matches #jobs
  read:PATTERN      subscribe to these channels, and read their history, state and presence
  group:NAME        work in this group; to create it, the key also needs read for its channels

The key works at every node that has the API key, until that is removed.`,
  )
  .action(lazy('runKey', () => import('./key.js')));

withCommonOptions(program.command('top'))
  .description('watch a cluster: nodes, slots, clients and rates, refreshed every second')
  .option('--interval <TIME>', 'how often to refresh', '1s')
  .action(lazy('runTop', () => import('./top.js')));

program
  .command('help')
  .description('show help for a command')
  .argument('[COMMAND]', 'the command')
  .action((word: string | undefined) => {
    const found = word === undefined ? program : program.commands.find((command) => command.name() === word);
    if (found === undefined) throw unknownCommand(word!);
    found.help();
  });

/** An action that loads the module of a command, and calls its function with the arguments and then the options. */
function lazy<Name extends string>(name: Name, load: () => Promise<Record<Name, (...args: never[]) => Promise<void>>>) {
  return async (...args: unknown[]): Promise<void> => (await load())[name](...(args as never[]));
}

function withApiKeyOptions(command: Command, help = "the nodes' --api-key"): Command {
  return command
    .addOption(new Option('--api-key <K>', help).env('HALOD_API_KEY'))
    .addOption(new Option('--api-key-file <FILE>', 'a file that contains it').env('HALOD_API_KEY_FILE'));
}

function withCommonOptions(command: Command, nodeHelp = 'any node of the cluster'): Command {
  const caHelp = "also trust this authority, which signed the nodes' certificates";
  command.addOption(new Option('--node <URL>', nodeHelp).env('HALOD_NODE').default('http://127.0.0.1:7400'));
  return withApiKeyOptions(command, "the nodes' --api-key if they have one, or a key from halod key")
    .addOption(new Option('--tls-ca <FILE>', caHelp).env('HALOD_TLS_CA'))
    .hook('preAction', prepare)
    .addOption(new Option('--token <JWT>', 'the token of a client, if the nodes need one').env('HALOD_TOKEN'))
    .option('--json', 'print one JSON object per line');
}

function withListOptions(command: Command, figures: string): Command {
  return withCommonOptions(command)
    .option('--match <PATTERN>', 'list only these names; * matches any characters')
    .option('--sort <FIGURE>', `list the highest first: ${figures}; by default the order is by name`)
    .option('--limit <N>', 'list this many (100), at most 1000', parseCount)
    .option('--after <NAME>', 'list the next page: the names after this one');
}

function addNodeOptions(command: Command, launcher: Launcher): void {
  for (const [heading, specs] of Object.entries(OPTION_GROUPS)) {
    command.optionsGroup(`${heading}:`);
    for (const spec of specs) addNodeOption(command, spec);
  }
  command
    .optionsGroup('This command:')
    .option('--config <FILE>', 'read options from a JSON file: {"port": 7401, "seed": ["10.0.0.5"]}')
    .option('--json', 'print one JSON object per line; the first one means that the node is ready')
    .addHelpText('after', NODE_HELP)
    .allowExcessArguments(true)
    .hook('preAction', catchHangups)
    .action(async (options: Record<string, unknown>) => {
      // an unknown command arrives as an argument of the default command, which takes none
      if (command.args.length > 0) throw unknownCommand(command.args[0]!);
      // an embedded node loads this at the first scrape, but here the pause can come before there are clients
      await import('../node/entrances/routes/metrics.js');
      const { runStart } = await import('./start/start.js');
      process.exitCode = await runStart(launcher, commandLineFlags(command), options['config'] as string | undefined);
    });
}

function addNodeOption(command: Command, spec: OptionSpec): void {
  if (spec.kind.type === 'flag') {
    if (spec.default === true) command.option(`--no-${spec.name}`, `do not ${spec.help}`);
    else command.option(`--${spec.name}`, spec.help);
    return;
  }
  if (spec.kind.type === 'flag-or-list') {
    command
      .option(`--${spec.name} [${spec.placeholder}]`, spec.help, collect)
      .option(`--no-${spec.name}`, spec.negativeHelp);
    return;
  }
  const help = `${spec.help}${describeDefaultAndBounds(spec)}`;
  if (spec.kind.type === 'list' || spec.kind.type === 'secrets')
    command.option(`--${spec.name} <${spec.placeholder}>`, help, collect);
  else command.option(`--${spec.name} <${spec.placeholder}>`, help);
  if (spec.negativeHelp !== undefined) command.option(`--no-${spec.name}`, spec.negativeHelp);
  const fileHelp = 'the same from a file, with one secret per line; SIGHUP reads it again';
  if (spec.kind.type === 'secrets') command.option(`--${spec.name}-file <FILE>`, fileHelp);
}

function describeDefaultAndBounds({ kind, default: value }: OptionSpec): string {
  const formats: Record<string, (value: number) => string> = { bytes: formatBytes, duration: formatDuration };
  const format = formats[kind.type] ?? String;
  const hasPlainDefault = value !== '' && typeof value !== 'object';
  const shown = hasPlainDefault ? ` (${format(value as number)})` : '';
  if ('min' in kind) return `${shown} [${format(kind.min)} to ${format(kind.max)}]`;
  return 'minMs' in kind ? `${shown} [${format(kind.minMs)} to ${format(kind.maxMs)}]` : shown;
}

function commandLineFlags(command: Command): Map<string, unknown> {
  const flags = new Map<string, unknown>();
  for (const option of command.options) {
    const attribute = option.attributeName();
    if (command.getOptionValueSource(attribute) === 'cli') {
      flags.set((option.long ?? '').replace(/^--(?:no-)?/, ''), command.getOptionValue(attribute));
    }
  }
  return flags;
}

/** Rejects a misspelt or misplaced command. Commander would run `dev`, and complain about the options instead. */
function checkCommandFirst(args: readonly string[]): void {
  const options = program.commands.flatMap((command) => command.options);
  for (let i = 0; i < args.length; i++) {
    const word = args[i]!;
    if (i === 0 && commandNames().includes(word)) return;
    if (!word.startsWith('-')) throw unknownCommand(word);
    const option = options.find(({ long }) => long === word.split('=')[0]);
    if (option === undefined) return;
    const isNextWordItsValue =
      (option.required || (option.optional && !args[i + 1]?.startsWith('-'))) && !word.includes('=');
    if (isNextWordItsValue) i++;
  }
}

function commandNames(): string[] {
  return program.commands.map((command) => command.name());
}

function unknownCommand(word: string): UsageError {
  const names = commandNames();
  if (names.includes(word)) return new UsageError(`the command comes before its options: halod ${word} …`);
  const advice = COMMAND_HINTS.get(word);
  const hint = advice === undefined ? suggestion(word, names) : `; ${advice}`;
  return new UsageError(`unknown command ${word}${hint || `; the commands are ${names.join(', ')}`}`);
}

function collect(value: string, previous: unknown): string[] {
  return Array.isArray(previous) ? [...previous, value] : [value];
}

function wholeNumber(min: number, max: number): (text: string) => number {
  return (text) => {
    const n = /^\d{1,10}$/.test(text) ? Number(text) : Number.NaN;
    if (!(n >= min && n <= max)) throw new InvalidArgumentError(`It must be a whole number from ${min} to ${max}.`);
    return n;
  };
}

function failureFormat(args: readonly string[]): FailureFormat {
  if (!args.includes('--json')) return 'text';
  const command = args[0]!.startsWith('-') ? 'dev' : args[0]!;
  return ['dev', 'start', 'cluster'].includes(command) ? 'log' : 'json';
}

// A node must not stop when the reader of its output goes away, or the log's disk is full. `subscribe` and `top` do stop then.
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {});

try {
  checkCommandFirst(process.argv.slice(2));
  await program.parseAsync();
} catch (error) {
  const format = failureFormat(process.argv.slice(2));
  if (!(error instanceof CommanderError)) process.exitCode = reportFailure(error, format);
  else if (error.exitCode === 0) process.exitCode = EXIT.done;
  else {
    // Commander has already printed the error as text.
    printJsonError({ code: 'bad-usage', message: error.message.replace(/^error: /, ''), retry: false }, format);
    process.exitCode = EXIT.usage;
  }
}
