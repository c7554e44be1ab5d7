/** The page of the chat, which server.ts bundles and serves. */
import { HalodProvider, useChannel, usePresence } from 'halod/react';
import { type FormEvent, useEffect, useState } from 'react';
import { createRoot } from 'react-dom/client';

const ROOMS = ['room:kitchen', 'room:garden'];

function post(path: string, body: unknown): Promise<Response> {
  return fetch(path, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });
}

/** Returns the text in the form and clears it. */
function takeText(event: FormEvent<HTMLFormElement>): string {
  event.preventDefault();
  const text = String(new FormData(event.currentTarget).get('text'));
  event.currentTarget.reset();
  return text;
}

/** A box of its own, so that no character in a user's text can reverse the text next to it. */
function UserText({ value }: { value: unknown }) {
  // any user can publish any JSON, and React throws if it is asked to show an object
  return <bdi style={{ display: 'inline-block' }}>{typeof value === 'string' ? value : JSON.stringify(value)}</bdi>;
}

/** True until the draft is empty, or has not changed for three seconds. */
function useIsTyping(draft: string): boolean {
  const [isTyping, setTyping] = useState(false);
  useEffect(() => {
    setTyping(draft !== '');
    const timer = setTimeout(() => setTyping(false), 3000);
    return () => clearTimeout(timer);
  }, [draft]);
  return isTyping;
}

function Room({ room, user }: { room: string; user: string }) {
  const [draft, setDraft] = useState('');
  const { messages, publish, loadOlder, error } = useChannel<unknown>(room, { last: 20 });
  const { members } = usePresence(room, { typing: useIsTyping(draft) });
  if (error) return <p role="alert">You may not read this room.</p>;
  const send = (event: FormEvent<HTMLFormElement>) => {
    setDraft('');
    void publish(takeText(event));
  };
  return (
    <>
      <ul>
        {members.map((member) => (
          <li key={member.user}>
            <UserText value={member.user} /> {member.states.some(({ typing }) => typing) ? 'is typing' : ''}
            {user === 'admin' && (
              <button type="button" onClick={() => post('/kick', { user: member.user, room })}>
                kick {member.user}
              </button>
            )}
          </li>
        ))}
      </ul>
      <button type="button" onClick={() => loadOlder(20)}>
        older
      </button>
      <ol>
        {messages.map((message) => (
          <li key={message.id}>
            <b><UserText value={message.user} /></b> <UserText value={message.data} />
          </li>
        ))}
      </ol>
      <form onSubmit={send}>
        <input name="text" placeholder="message" onChange={(event) => setDraft(event.target.value)} />
      </form>
    </>
  );
}

function App() {
  const [user, setUser] = useState<string | null>();
  const [room, setRoom] = useState(ROOMS[0]!);
  useEffect(() => void fetch('/me').then(async (answer) => setUser((await answer.json()).user)), []);
  if (user === undefined) return null;
  const login = async (event: FormEvent<HTMLFormElement>) => {
    setUser((await (await post('/login', { user: takeText(event) })).json()).user);
  };
  if (user === null) return <form onSubmit={login}><input name="text" placeholder="name" /></form>;
  return (
    <HalodProvider>
      {ROOMS.map((name) => (
        <button key={name} type="button" disabled={name === room} onClick={() => setRoom(name)}>
          {name.slice('room:'.length)}
        </button>
      ))}
      <Room key={room} room={room} user={user} />
    </HalodProvider>
  );
}

createRoot(document.querySelector('main')!).render(<App />);
