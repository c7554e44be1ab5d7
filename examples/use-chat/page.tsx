/** An ordinary page with `useChat`, except for the transport and the call of `follow`. The URL's fragment names the chat. */
import { useChat } from '@ai-sdk/react';
import {
  lastAssistantMessageIsCompleteWithApprovalResponses as hasApprovals,
  lastAssistantMessageIsCompleteWithToolCalls as hasResults,
  isToolUIPart,
  type UIMessage,
} from 'ai';
import { HalodChatTransport } from 'halod/ai';
import { connect } from 'halod/client';
import { StrictMode, useEffect } from 'react';
import { createRoot } from 'react-dom/client';

const transport = new HalodChatTransport({ api: '/api/chat', client: connect('/halod') });

function textOf(part: UIMessage['parts'][number]): string {
  if (part.type === 'text' || part.type === 'reasoning') return part.text;
  if (!isToolUIPart(part)) return '';
  return ` [${part.type}: ${part.output ? `${String(part.output).length} characters` : part.state}] `;
}

function Chat({ id }: { id: string }) {
  const chat = useChat({
    id,
    transport,
    sendAutomaticallyWhen: (options) => hasResults(options) || hasApprovals(options),
    onToolCall({ toolCall: { toolName, toolCallId } }): void {
      if (toolName === 'locate') void chat.addToolOutput({ tool: toolName, toolCallId, output: 'Paris' });
    },
  });
  // biome-ignore lint/correctness/useExhaustiveDependencies: `chat` is new in each render, but its functions change only with its id
  useEffect(() => transport.follow(chat), [chat.id]);
  const approval = chat.messages.at(-1)?.parts.filter(isToolUIPart).find(({ state }) => state === 'approval-requested')?.approval;

  return (
    <main className={chat.status}>
      <h1>{id}</h1>
      {chat.messages.map((message) => (
        <p key={message.id} className={message.role}>{message.parts.map(textOf).join('')}</p>
      ))}
      {chat.error && <div role="alert">{chat.error.message}</div>}
      {approval && <button type="button" onClick={() => chat.addToolApprovalResponse({ id: approval.id, approved: true })}>Approve</button>}
      <form action={(form) => void chat.sendMessage({ text: String(form.get('text')) })}>
        <input name="text" aria-label="Question" required />
        <button type="button" onClick={chat.stop}>Stop</button>
        <button type="button" onClick={() => chat.regenerate()}>Regenerate</button>
      </form>
    </main>
  );
}

const root = createRoot(document.getElementById('root')!);
const render = () => root.render(<StrictMode><Chat id={location.hash.slice(1) || 'Chat'} /></StrictMode>);
addEventListener('hashchange', render);
render();
