/**
 * The page of the board. Each board is a channel with these keys:
 *
 *   note:ID:TURN        the text; only the highest turn counts
 *   like:ID:EMOJI:USER  a reaction
 *   seen:ID:USER        the text that the user saw last; other notes are unread
 *   cursor:USER         not stored, and a slow reader only gets the newest
 *
 * Each edit claims the next turn, and writes only to that key. A separate lock would not protect the text, because the
 * writes of a user who was cut off arrive after the lock has passed on. Presence shows which tab still has its turn.
 */
import { HalodProvider, useChannel, useChannelState, useMessages, usePresence } from 'halod/react';
import { type CSSProperties, type FocusEvent, type PointerEvent, useEffect, useRef, useState } from 'react';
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

function notesIn(state: State): string[] {
  return [...new Set(namesAfter('note:', state).map((name) => name.split(':')[0]!))];
}

/** The turns of a note, newest first. */
function turnsOf(id: string, state: State): number[] {
  return namesAfter(`note:${id}:`, state).map(Number).filter(Number.isSafeInteger).sort((a, b) => b - a);
}

function textOf(id: string, state: State, turn = turnsOf(id, state)[0]): string {
  return textAt(`note:${id}:${turn}`, state);
}

function unreadIn(state: State): string[] {
  return notesIn(state).filter((id) => textOf(id, state) !== textAt(`seen:${id}:${me}`, state));
}

function colorOf(name: string): CSSProperties {
  return { '--hue': [...name].reduce((hue, char) => (hue * 37 + char.charCodeAt(0)) % 360, 0) } as CSSProperties;
}

function useEditing(board: string, id: string) {
  const { state, status, set, remove } = useChannelState(board);
  const [draft, setDraft] = useState<{ turn: number; text: string }>();
  const hasWon = useRef(Promise.resolve(false));
  const saved = useRef<Promise<unknown>>(undefined);
  const { members } = usePresence(board, { [id]: draft?.turn });
  const turns = turnsOf(id, state);
  const newest = turns[0] ?? 0;
  const isEditing = draft !== undefined && draft.turn >= newest;
  const turn = isEditing ? draft.turn : newest + 1;
  const editor = members.find(({ states }) => states.some((tab) => tab[id] === newest))?.user;

  // of two users who click at the same moment, one gets the turn
  const claim = async () => {
    try {
      await set(`note:${id}:${turn}`, textOf(id, state), { ifAbsent: true });
    } catch {
      setDraft((current) => (current?.turn === turn ? undefined : current));
      return false;
    }
    for (const old of turns) remove(`note:${id}:${old}`).catch(console.error);
    return true;
  };
  const begin = () => {
    if (isEditing) return;
    setDraft({ turn, text: textOf(id, state) });
    saved.current = hasWon.current = claim();
  };
  const change = (text: string) => {
    begin();
    setDraft({ turn, text });
    saved.current = hasWon.current.then(async (won) => won && set(`note:${id}:${turn}`, text)).catch(alert);
  };
  const finish = async ({ target }: FocusEvent) => {
    await saved.current;
    if (!target.matches(':focus')) setDraft(undefined);
  };
  const isTaken = editor !== undefined && editor !== me;
  const disabled = !isEditing && (isTaken || status !== 'connected');
  return { editor, text: isEditing ? draft.text : textOf(id, state), disabled, begin, change, finish };
}

function Note({ board, id }: { board: string; id: string }) {
  const { state, set, remove } = useChannelState(board);
  const { editor, text, disabled, begin, change, finish } = useEditing(board, id);
  // an old turn was removed when the next one began, so its key can only have come back with a late write
  const [newest, ...older] = turnsOf(id, state).map((turn) => textOf(id, state, turn));
  const late = older.find((each) => each !== newest);
  return (
    <article style={colorOf(id)}>
      <textarea
        placeholder="Write something"
        value={text}
        disabled={disabled}
        onFocus={begin}
        onChange={(event) => change(event.target.value)}
        onBlur={finish}
      />
      {editor && <mark style={colorOf(editor)}>{editor} is editing</mark>}
      {late && <small role="alert">Arrived too late: {late}</small>}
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
    const markAsSeen = (id: string) => set(`seen:${id}:${me}`, textOf(id, state));
    const timer = setTimeout(() => unreadIn(state).forEach(markAsSeen), 300);
    return () => clearTimeout(timer);
  }, [state, set]);
  const point = ({ clientX, clientY, currentTarget }: PointerEvent) => {
    const { left, top } = currentTarget.getBoundingClientRect();
    void publish({ x: clientX - left, y: clientY - top }, { key: `cursor:${me}`, keep: false, echo: false });
  };
  return (
    <main onPointerMove={point}>
      {notesIn(state).map((id) => (
        <Note key={id} board={board} id={id} />
      ))}
      <button type="button" onClick={() => set(`note:${Date.now()}-${Math.random().toString(36).slice(2)}:0`, '')}>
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
