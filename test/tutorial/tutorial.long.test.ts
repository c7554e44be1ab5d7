import { testWithChromium } from '../needs.js';
import { TARBALL, tryPackage } from './try-package.js';

testWithChromium('installed from the tarball, the package runs the tutorial and the README', (t) =>
  tryPackage(t, TARBALL),
);
