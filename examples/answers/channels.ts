/** The channels of the app. This one map sets their history, checks what pages publish, and types the server, the worker and the page. */
import { z } from 'zod';

export const channels = {
  /** `questions:USER` */
  'questions:*': { schema: z.object({ text: z.string().min(1).max(2_000) }), historyAge: '1d' },
  /** `replies:USER` has a key for each question, whose value names the stream of its answer. */
  'replies:*': { schema: z.object({ stream: z.string() }), keyAge: '1d' },
  /** `answer:USER:QUESTION:ATTEMPT` has a message for each token. */
  'answer:*': { schema: z.string(), historyAge: '1d' },
};

declare module 'halod/client' {
  interface Register {
    channels: typeof channels;
  }
}
