/** Reads the options of a command that name a node or hold a secret, by the same rules as a node reads its own. */
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import type { Command } from 'commander';
import { readSecretsFile, readTyped } from '../config/typed.js';
import { secretsIn } from '../config/values.js';
import { readCertificates } from '../node/process/tls/pem.js';
import { UsageError } from './failure.js';
import { note, noteColour } from './output.js';

/** A command uses only one of these options. */
const CREDENTIALS = ['apiKey', 'apiKeyFile', 'token', 'tokenSecret', 'tokenSecretFile'];

/** Trims and checks the options that have an environment variable, and reads the files they name. @throws OptionError, UsageError */
export async function prepareOptions(command: Command): Promise<void> {
  preferCredentialFlag(command);
  for (const option of command.options) {
    const name = option.attributeName();
    const source = command.getOptionValueSource(name);
    if (option.envVar === undefined || (source !== 'env' && source !== 'cli')) continue;
    const value = readTyped(command.getOptionValue(name), source === 'env' ? option.envVar : option.long!);
    // shells and compose files write an empty variable for "not set"
    command.setOptionValueWithSource(name, value === '' && source === 'env' ? option.defaultValue : value, source);
  }
  const { node, apiKey, apiKeyFile, tlsCa } = command.opts<Record<string, string | undefined>>();
  // nodes accept all secrets of a variable or a file, so the first will do
  if (apiKey !== undefined) command.setOptionValue('apiKey', secretsIn(apiKey)[0]);
  else if (apiKeyFile !== undefined)
    command.setOptionValue('apiKey', (await readSecretsFile(apiKeyFile, '--api-key-file'))[0]);
  for (const [name, flag] of Object.entries({ apiKey: '--api-key', token: '--token' })) {
    if (/[^ -~\xa0-\xff]/.test(command.getOptionValue(name) ?? ''))
      throw new UsageError(`${flag}: it has characters that an HTTP header cannot hold`);
  }
  if (command.getOptionValue('apiKey') && command.getOptionValue('token') !== undefined)
    note(`${noteColour('yellow', 'warning')} the token is ignored, because an API key is set too`);
  // HALOD_TLS_CA may be meant for a node on this machine, and name a file that only the node can read
  const needsCa = command.getOptionValueSource('tlsCa') === 'cli' || /^https:/i.test(node ?? '');
  if (tlsCa !== undefined && needsCa) trust(await readCertificates('--tls-ca', tlsCa));
}

/** A credential on the command line overrides all those in the environment, not only its own variable. */
function preferCredentialFlag(command: Command): void {
  const givenIn = (source: string) => CREDENTIALS.filter((name) => command.getOptionValueSource(name) === source);
  if (!givenIn('cli').some((name) => command.getOptionValue(name) !== '')) return;
  for (const name of givenIn('env')) command.setOptionValue(name, undefined);
}

/** Applies to the whole process, because `fetch` has no option for a CA. */
function trust(certificates: string): void {
  setDefaultCACertificates([...getCACertificates(), certificates]);
}
