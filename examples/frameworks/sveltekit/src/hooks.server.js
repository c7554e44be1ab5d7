import './lib/server/halod.js';
