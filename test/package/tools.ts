/** The package managers and bundlers in `tools/`, which stay out of the root's dependencies. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../architecture/sources.js';
import { testsThatNeed } from '../needs.js';

export const TOOLS = join(ROOT, 'test/package/tools/node_modules');
export const testWithTools = testsThatNeed(existsSync(TOOLS), 'npm ci --prefix test/package/tools');
