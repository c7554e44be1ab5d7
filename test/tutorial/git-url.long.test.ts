import { pathToFileURL } from 'node:url';
import { ROOT } from '../architecture/sources.js';
import { testWithHistory } from '../compat/history.js';
import { testWithChromium } from '../needs.js';
import { CHROMIUM } from '../programs.js';
import { tryPackage } from './try-package.js';

const testWithChromiumAndGit = CHROMIUM ? testWithHistory : testWithChromium;
testWithChromiumAndGit('installed from a git URL, the package runs the tutorial and the README', (t) =>
  tryPackage(t, `'git+${pathToFileURL(ROOT)}'`),
);
