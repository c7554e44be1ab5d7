/**
 * `import { HalodChatTransport, answerChat } from 'halod/ai'`: answers of the AI SDK's `useChat` survive a reload, appear in all
 * of the user's tabs, and can be stopped from any of them.
 */
export { type AnswerOptions, answerChat, forgetChat } from './answer-chat.js';
export { chatPrefix } from './format.js';
export { HalodChatTransport, type HalodChatTransportOptions } from './transport.js';
