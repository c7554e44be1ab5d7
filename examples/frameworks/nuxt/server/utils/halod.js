import { sharedNode } from 'halod';
import { authenticate, onPublish } from '../hooks.js';

export const halod = sharedNode({ env: true, authenticate, onPublish });
