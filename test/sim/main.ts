/**
 * `npm run sim -- [family] [options]`: runs the real protocol in a simulated world. Each run depends on its seed alone: the
 * same seed gives the same trace on every machine. Each family of simulations tests a different part of the product.
 */
import { parseArgs } from 'node:util';
import { deliveryCommand } from './delivery/command.js';
import { growthCommand } from './growth/command.js';
import { membershipCommand, type SimOptions } from './membership/command.js';
import { ownershipCommand } from './ownership/command.js';
import { presenceCommand } from './presence/command.js';

const HELP = `npm run sim -- [membership | delivery | ownership | growth | presence] [options]

  --seeds N        run N consecutive seeds (default: 200; with growth, each takes a minute)
  --from N         the first of these seeds (default: 1)
  --seed N         run only this seed
  --keep 0,3,7     keep only these faults of the seed ('none': no faults)
  --profile NAME   use only this kind of random faults
  --all            continue after a failing seed, and count the broken rules (delivery)
  --trace          print one line per event
  --twice          run each seed twice and compare the traces
  --scenarios      run scripted scenarios, each with its own checks (delivery)
  --mutants        run mutants, copies with a deliberate bug; each must be detected
  --mutant NAME    only this mutant`;

type Family = (options: SimOptions, print: (line: string) => void) => Promise<boolean>;

const FAMILIES: Readonly<Record<string, Family>> = {
  membership: membershipCommand,
  delivery: deliveryCommand,
  ownership: ownershipCommand,
  growth: growthCommand,
  presence: presenceCommand,
};

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      seed: { type: 'string' },
      seeds: { type: 'string' },
      from: { type: 'string' },
      keep: { type: 'string' },
      profile: { type: 'string' },
      all: { type: 'boolean' },
      trace: { type: 'boolean' },
      twice: { type: 'boolean' },
      mutants: { type: 'boolean' },
      scenarios: { type: 'boolean' },
      mutant: { type: 'string' },
      help: { type: 'boolean', short: 'h' },
    },
  });
  if (values.help) {
    console.log(HELP);
    return 0;
  }
  const family = FAMILIES[positionals[0] ?? 'membership'];
  if (!family || positionals.length > 1) {
    console.error(`name one of the families ${Object.keys(FAMILIES).join(', ')}\n\n${HELP}`);
    return 2;
  }
  const options: SimOptions = {
    seeds: wholeNumber(values.seeds, 200),
    from: wholeNumber(values.from, 1),
    all: values.all ?? false,
    trace: values.trace ?? false,
    twice: values.twice ?? false,
    scenarios: values.scenarios ?? false,
    mutants: (values.mutants ?? false) || values.mutant !== undefined,
    ...(values.seed === undefined ? {} : { seed: wholeNumber(values.seed, 1) }),
    ...(values.keep === undefined ? {} : { keep: values.keep === 'none' ? [] : values.keep.split(',').map(Number) }),
    ...(values.profile === undefined ? {} : { profile: values.profile }),
    ...(values.mutant === undefined ? {} : { mutant: values.mutant }),
  };
  return (await family(options, (line) => console.log(line))) ? 0 : 1;
}

function wholeNumber(text: string | undefined, fallback: number): number {
  if (text === undefined) return fallback;
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 0) throw new Error(`"${text}" must be a whole number, 0 or more`);
  return value;
}

process.exitCode = await main();
