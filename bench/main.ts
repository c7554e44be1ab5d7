/** `npm run bench`: runs the program that the first argument names, or else the comparison with other systems. */
import { PROGRAMS } from './programs.js';

if (Object.hasOwn(PROGRAMS, process.argv[2] ?? '')) {
  const [name] = process.argv.splice(2, 1);
  await import(`./${name}/main.js`);
} else await import('./comparison-command.js');
