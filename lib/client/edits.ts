/** For the React hooks, which may import only from the client. */
export { isRemoval, withEdit } from '../reader/edits.js';
