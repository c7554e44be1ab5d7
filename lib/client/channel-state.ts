/** For the simulator's clients. */
export { isBehind, RELOAD_WAITS_MS } from '../reader/channel-state.js';
