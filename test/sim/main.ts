/**
 * `npm run sim -- [family] [options]`: runs the real protocol in a simulated world. Each run depends on its seed alone: the
 * same seed gives the same trace on every machine. Each family of simulations tests a different part of the product.
 */
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { FAMILY as delivery } from './delivery/family.js';
import { replay, runMutants, sweep } from './driver.js';
import type { Family } from './family.js';
import { FAMILY as growth } from './growth/family.js';
import { FAMILY as judge } from './judge/family.js';
import { FAMILY as membership } from './membership/family.js';
import { FAMILY as ownership } from './ownership/family.js';
import { FAMILY as presence } from './presence/family.js';
import { FAMILY as storm } from './storm/family.js';

const HELP = `npm run sim -- [membership | judge | delivery | ownership | growth | presence | storm] [options]

  --seeds N        run N consecutive seeds (default: 200; with growth, each takes a minute)
  --from N         the first of these seeds (default: 1; 'fresh': a random one)
  --seed N         run only this seed
  --keep 0,3,7     keep only these faults of the seed ('none': no faults)
  --profile NAME   use only this kind of random faults
  --rule NAME      look only for violations of this rule
  --all            print each failing seed and continue, and count the broken rules
  --trace          print one line per event
  --twice          run each seed twice and compare the traces
  --scenarios      run scripted scenarios, each with its own checks (delivery)
  --mutants        run mutants, copies with a deliberate bug; each must be detected
  --mutant NAME    only this mutant`;

const FAMILIES: Readonly<Record<string, Family>> = { membership, judge, delivery, ownership, growth, presence, storm };

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      seed: { type: 'string' },
      seeds: { type: 'string' },
      from: { type: 'string' },
      keep: { type: 'string' },
      profile: { type: 'string' },
      rule: { type: 'string' },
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
  const named = FAMILIES[positionals[0] ?? 'membership'];
  if (!named || positionals.length > 1) {
    console.error(`name one of the families ${Object.keys(FAMILIES).join(', ')}\n\n${HELP}`);
    return 2;
  }
  const family = values.rule === undefined ? named : withOnlyRule(named, values.rule);
  const print = console.log;
  const options = {
    ...values,
    seeds: wholeNumber(values.seeds, 200),
    from: values.from === 'fresh' ? randomInt(1e6, 1e9) : wholeNumber(values.from, 1),
    keep: values.keep === 'none' ? [] : values.keep?.split(',').map(Number),
  };
  if (values.from === 'fresh') print(`--from ${options.from}`);
  let hasPassed: boolean;
  if (values.scenarios) {
    if (family.runScripted === undefined) throw new Error(`${family.name} has no scripted scenarios`);
    hasPassed = family.runScripted(print);
  } else if (values.mutants || values.mutant !== undefined) hasPassed = await runMutants(family, print, values.mutant);
  else if (values.seed !== undefined) hasPassed = replay(family, wholeNumber(values.seed, 1), options, print);
  else hasPassed = sweep(family, options, print);
  return hasPassed ? 0 : 1;
}

function withOnlyRule(family: Family, only: string): Family {
  const run: Family['run'] = (...args) => {
    const outcome = family.run(...args);
    return { ...outcome, violations: outcome.violations.filter(({ rule }) => rule === only) };
  };
  return { ...family, run };
}

function wholeNumber(text: string | undefined, fallback: number): number {
  if (text === undefined) return fallback;
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 0) throw new Error(`"${text}" must be a whole number, 0 or more`);
  return value;
}

process.exitCode = await main();
