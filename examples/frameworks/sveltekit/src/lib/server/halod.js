import { sharedNode } from 'halod';
import { authenticate, authorize, onPublish } from './hooks.js';

export const halod = await sharedNode({ env: true, authenticate, authorize, onPublish });
