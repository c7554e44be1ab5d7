/** The login libraries that the manual has recipes for. They are installed apart from the project's dependencies. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ROOT } from '../architecture/sources.js';

export const FOLDER = join(ROOT, 'test/surroundings/logins');
export const HAS_LOGINS = existsSync(join(FOLDER, 'node_modules'));
export const INSTALL_LOGINS = 'npm ci --prefix test/surroundings/logins';

export const loadSessions = () => import(pathToFileURL(join(FOLDER, 'sessions.mjs')).href);
