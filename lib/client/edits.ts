/** For the React hooks, which may import only from the client. */
export { withEdit } from '../reader/edits.js';
