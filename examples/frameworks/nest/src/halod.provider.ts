import { sharedNode } from 'halod';
import { authenticate, onPublish } from './hooks.js';

export const halodProvider = { provide: 'halod', useFactory: () => sharedNode({ env: true, authenticate, onPublish }) };
