import { sharedNode } from 'halod';
import { authenticate, onPublish } from './hooks.js';

export const halod = await sharedNode({ env: true, authenticate, onPublish });
