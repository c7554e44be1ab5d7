/** `import { createToken } from 'halod/token'`: signs tokens without loading a node, also on edge runtimes. */

export { createToken, type NewToken } from '../node/access/auth/create-token.js';
