import { sharedNode } from 'halod';
import { authenticate, authorize, onPublish } from './hooks.js';

export const halodProvider = {
  provide: 'halod',
  useFactory: () => sharedNode({ env: true, authenticate, authorize, onPublish }),
};
