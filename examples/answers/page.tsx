/** The page, which server.ts bundles and serves. The types of all data come from channels.ts. */
import { HalodProvider, useChannel, useChannelState, useStream } from 'halod/react';
import { useRef } from 'react';
import { createRoot } from 'react-dom/client';

function Answer({ stream }: { stream: string | null }) {
  const { text, status, error, stop } = useStream(stream);
  return (
    <div className={`answer ${status}`}>
      <p>{text || '…'}</p>
      {status === 'streaming' && <button type="button" onClick={() => stop().catch(alert)}>Stop</button>}
      {status === 'stopped' && <small>Stopped</small>}
      {error && <small role="alert">{error.message}</small>}
    </div>
  );
}

function Chat({ user }: { user: string }) {
  const { messages, publish, status, reason } = useChannel(`questions:${user}`, { last: 20 });
  const replies = useChannelState(`replies:${user}`).state;
  const log = useRef<HTMLDivElement>(null);
  const ask = (form: FormData) => {
    publish({ text: String(form.get('text')) }).catch(alert);
    log.current!.scrollTop = 0; // in a reversed column, this is the end
  };
  return (
    <>
      <div className="log" ref={log}>
        <div>
          {messages.map(({ id, data }) => (
            <article key={id}>
              <p className="question">{data.text}</p>
              <Answer stream={replies.get(id)?.stream ?? null} />
            </article>
          ))}
        </div>
      </div>
      <form action={ask}>
        <input name="text" aria-label="Question" placeholder="Count to 300" required />
        <button type="submit">Ask</button>
      </form>
      {status !== 'connected' && <small role="status">Not connected: {reason}</small>}
    </>
  );
}

function Login() {
  return (
    <form method="post" action="/login">
      <input name="user" aria-label="Name" placeholder="Your name" required />
      <button type="submit">Log in</button>
    </form>
  );
}

const user: string | null = await (await fetch('/me')).json();
createRoot(document.querySelector('main')!).render(
  user === null ? <Login /> : <HalodProvider><Chat user={user} /></HalodProvider>,
);
