/** What the owner's side of patterns needs from the rest of the node. */

import type { Membership } from '../../cluster/membership/membership.js';
import type { Channels } from '../../log/channels.js';
import type { Repairs } from '../../log/faults/repairs.js';
import type { SharedNotes } from '../../log/faults/shared-notes.js';
import type { RequestParts } from './requests.js';

export interface NoteParts extends RequestParts {
  readonly channels: Channels;
  readonly membership: Pick<Membership, 'get' | 'members'>;
  readonly notes: SharedNotes;
  readonly repairs: Repairs;
}
