/** For the simulator's clients. */
export { KeyValues } from '../../reader/key-values.js';
