/**
 * The page of the board. Each board is a channel with these keys:
 *
 *   note:ID             the text
 *   editor:ID           who edits the note; removed if that user leaves
 *   like:ID:EMOJI:USER  a reaction
 *   seen:ID:USER        the text that the user saw last; other notes are unread
 *   cursor:USER         not stored, and a slow reader only gets the newest
 */
import { HalodProvider, useChannel, useChannelState, useMessages, usePresence } from 'halod/react';
import { type CSSProperties, type PointerEvent, useEffect, useRef, useState } from 'react';
import { createRoot } from 'react-dom/client';

const BOARDS = ['board:Launch', 'board:Ideas', 'board:Offsite'];
const EMOJIS = ['👍', '❤️', '🎉'];
const me = new URLSearchParams(location.search).get('user') || `Guest ${Math.ceil(Math.random() * 999)}`;

type State = ReadonlyMap<string, unknown>;

/** What follows the prefix in each key that has it. Sorted, so that all pages agree on the order. */
function namesAfter(prefix: string, state: State): string[] {
  return [...state.keys()].flatMap((key) => (key.startsWith(prefix) ? key.slice(prefix.length) : [])).sort();
}

/** Any user can set any JSON, and React throws if it is asked to show an object. */
function textAt(key: string, state: State): string {
  const value = state.get(key);
  return typeof value === 'string' ? value : '';
}

function unreadIn(state: State): string[] {
  return namesAfter('note:', state).filter((id) => textAt(`note:${id}`, state) !== textAt(`seen:${id}:${me}`, state));
}

function colorOf(name: string): CSSProperties {
  return { '--hue': [...name].reduce((hue, char) => (hue * 37 + char.charCodeAt(0)) % 360, 0) } as CSSProperties;
}

function Note({ board, id }: { board: string; id: string }) {
  const { state, set, remove } = useChannelState(board);
  const [draft, setDraft] = useState<string>();
  const isMine = useRef(Promise.resolve(false));
  const editor = textAt(`editor:${id}`, state);
  const isTaken = editor !== '' && editor !== me;

  // of two users who click at the same moment, the owner of the channel lets one in
  const begin = () => {
    isMine.current = set(`editor:${id}`, me, { while: 'connected', ifAbsent: editor !== me }).then(Boolean, () => false);
  };
  const change = async (text: string) => {
    setDraft(text);
    if (await isMine.current) await set(`note:${id}`, text);
  };
  const finish = async () => {
    if (await isMine.current) await remove(`editor:${id}`);
    setDraft((current) => (current === draft ? undefined : current));
  };
  return (
    <article style={colorOf(id)}>
      <textarea
        placeholder="Write something"
        value={(isTaken ? undefined : draft) ?? textAt(`note:${id}`, state)}
        disabled={isTaken}
        onFocus={begin}
        onChange={(event) => change(event.target.value)}
        onBlur={finish}
      />
      {editor && <mark style={colorOf(editor)}>{editor} is editing</mark>}
      {EMOJIS.map((emoji) => {
        const fans = namesAfter(`like:${id}:${emoji}:`, state);
        const key = `like:${id}:${emoji}:${me}`;
        const toggle = () => (state.has(key) ? remove(key) : set(key, true));
        return (
          <button key={emoji} type="button" title={fans.join(', ')} aria-pressed={state.has(key)} onClick={toggle}>
            {emoji} {fans.length || ''}
          </button>
        );
      })}
    </article>
  );
}

function Cursors({ board }: { board: string }) {
  const { users } = usePresence(board);
  const [cursors, setCursors] = useState(new Map<string, CSSProperties>());
  useMessages<{ x: number; y: number } | null>(board, ({ user = '', key, data }) => {
    if (key === `cursor:${user}`) setCursors((all) => new Map(all).set(user, { left: data?.x, top: data?.y }));
  });
  return [...cursors]
    .filter(([user]) => users.includes(user))
    .map(([user, place]) => (
      <span key={user} className="cursor" style={{ ...colorOf(user), ...place }}>
        {user}
      </span>
    ));
}

function Board({ board }: { board: string }) {
  const { state, set } = useChannelState(board);
  const { publish } = useChannel(board);
  useEffect(() => {
    // after a pause, so that not each letter that someone types is confirmed
    const markAsSeen = (id: string) => set(`seen:${id}:${me}`, textAt(`note:${id}`, state));
    const timer = setTimeout(() => unreadIn(state).forEach(markAsSeen), 300);
    return () => clearTimeout(timer);
  }, [state, set]);
  const point = ({ clientX, clientY, currentTarget }: PointerEvent) => {
    const { left, top } = currentTarget.getBoundingClientRect();
    void publish({ x: clientX - left, y: clientY - top }, { key: `cursor:${me}`, keep: false, echo: false });
  };
  return (
    <main onPointerMove={point}>
      {namesAfter('note:', state).map((id) => (
        <Note key={id} board={board} id={id} />
      ))}
      <button type="button" onClick={() => set(`note:${Date.now()}-${Math.random().toString(36).slice(2)}`, '')}>
        + New note
      </button>
      <Cursors board={board} />
    </main>
  );
}

function Tab({ board, isOpen, onOpen }: { board: string; isOpen: boolean; onOpen(): void }) {
  const unread = unreadIn(useChannelState(board).state).length;
  return (
    <button type="button" aria-current={isOpen} onClick={onOpen}>
      {board.slice('board:'.length)} {!isOpen && unread > 0 && <b>{unread}</b>}
    </button>
  );
}

function App() {
  const [open, setOpen] = useState(BOARDS[0]!);
  const { status } = useChannelState(open);
  return (
    <>
      <nav>
        {BOARDS.map((board) => (
          <Tab key={board} board={board} isOpen={board === open} onOpen={() => setOpen(board)} />
        ))}
        <output style={colorOf(me)}>{status === 'connected' ? me : `${status}…`}</output>
      </nav>
      <Board key={open} board={open} />
    </>
  );
}

async function getToken(): Promise<string> {
  const response = await fetch(`/token?user=${encodeURIComponent(me)}`);
  if (!response.ok) throw new Error(`Could not get a token: ${response.status}`);
  return response.text();
}

createRoot(document.querySelector('#app')!).render(
  <HalodProvider getToken={getToken}>
    <App />
  </HalodProvider>,
);
