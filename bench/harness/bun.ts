/** The Bun that `test/surroundings/runtimes/install` installs. */
import { fileURLToPath } from 'node:url';

export const BUN = fileURLToPath(
  new URL('../../../test/surroundings/runtimes/node_modules/@oven/bun-linux-x64/bin/bun', import.meta.url),
);
