/** The page of the team app. Its real-time code is in queries.ts. */
import { QueryClientProvider, useMutation } from '@tanstack/react-query';
import { HalodProvider, useConnection } from 'halod/react';
import { type UIEvent, useState } from 'react';
import { createRoot } from 'react-dom/client';
import { api, type Project, queryClient, useChat, useIssues, useMembers, useMoves, useProjects } from './queries.js';

const COLUMNS = { todo: 'To do', doing: 'Doing', done: 'Done' };

function Login() {
  return (
    <form className="login" method="post" action="/login">
      <h1>Team</h1>
      <p>This login is a stand-in that believes any name. Try ann, bob or eve.</p>
      <input name="user" aria-label="Name" placeholder="Name" pattern="[a-z0-9]{1,30}" required />
    </form>
  );
}

function App({ user }: { user: string }) {
  const { data: projects, error } = useProjects(user);
  const { status } = useConnection();
  const [selected, select] = useState(1);
  const project = projects?.find(({ id }) => id === selected);
  return (
    <>
      <nav>
        <h2>
          {user} <small role="status">{status}</small>
        </h2>
        <Failure error={error} />
        {projects?.map(({ id, name, last, read }) => (
          <button type="button" key={id} aria-current={id === selected} onClick={() => select(id)}>
            {name} {last > read && <b>{last - read}</b>}
          </button>
        ))}
      </nav>
      {project ? (
        <main key={project.id}>
          <Header project={project} />
          <Board project={project} />
          <Chat project={project} />
        </main>
      ) : (
        projects && <p className="empty">Choose one of your projects.</p>
      )}
    </>
  );
}

/** For the changes that the page shows only once their message has arrived. */
function useChange({ id }: Project) {
  return useMutation({
    mutationFn: ([method, path, body]: [string, string, object?]) => api(method, `/projects/${id}/${path}`, body),
  });
}

function Header({ project }: { project: Project }) {
  const members = useMembers(project.id);
  const { mutate, error } = useChange(project);
  return (
    <header>
      <h1>{project.name}</h1>
      {members.data?.map(({ name }) => (
        <span key={name}>
          {name}
          <Remove label={`Remove ${name}`} onClick={() => mutate(['DELETE', `members/${name}`])} />
        </span>
      ))}
      <Field label="Add a member" onEnter={(name) => mutate(['PUT', `members/${encodeURIComponent(name)}`])} />
      <Failure error={error ?? members.error} />
    </header>
  );
}

function Board({ project }: { project: Project }) {
  const issues = useIssues(project.id);
  const { move, shown } = useMoves(project.id, issues.data ?? []);
  const { mutate, error } = useChange(project);
  return (
    <div className="board">
      <Field label="New issue" onEnter={(title) => mutate(['POST', 'issues', { title }])} />
      <Failure error={move.error ?? error ?? issues.error} />
      {Object.entries(COLUMNS).map(([column, heading]) => (
        <section key={column}>
          <h2>{heading}</h2>
          {shown
            .filter(({ status }) => status === column)
            .map(({ id, title, status }) => (
              <article key={id}>
                <h3>{title}</h3>
                <select aria-label={title} value={status} onChange={(e) => move.mutate({ id, status: e.target.value })}>
                  {Object.entries(COLUMNS).map(([value, label]) => (
                    <option key={value} value={value} label={label} />
                  ))}
                </select>
                <Remove label={`Delete ${title}`} onClick={() => mutate(['DELETE', `issues/${id}`])} />
              </article>
            ))}
        </section>
      ))}
    </div>
  );
}

function Chat({ project }: { project: Project }) {
  const chat = useChat(project.id);
  const { mutate, error } = useChange(project);
  const loadOlder = () => chat.hasNextPage && !chat.isFetching && chat.fetchNextPage();
  // the list is reversed, so `scrollTop` is 0 at the newest message and negative above it
  const onScroll = ({ currentTarget: list }: UIEvent) =>
    list.scrollHeight + list.scrollTop < list.clientHeight + 100 && loadOlder();
  return (
    <aside>
      <ol onScroll={onScroll}>
        {chat.data?.pages.flat().map(({ number, author, text }) => (
          <li key={number}>
            <b>{author}</b> {text}
          </li>
        ))}
      </ol>
      {project.last > project.read && (
        <button type="button" onClick={() => mutate(['PUT', 'read', { read: project.last }])}>
          Mark as read
        </button>
      )}
      <Failure error={error ?? chat.error} />
      <Field label="Message" onEnter={(text) => mutate(['POST', 'messages', { text }])} />
    </aside>
  );
}

function Field({ label, onEnter }: { label: string; onEnter(text: string): void }) {
  return (
    <form action={(form) => onEnter(String(form.get('text')))}>
      <input name="text" aria-label={label} placeholder={label} autoComplete="off" required />
    </form>
  );
}

function Remove({ label, onClick }: { label: string; onClick(): void }) {
  return <button type="button" className="remove" aria-label={label} title={label} onClick={onClick} />;
}

function Failure({ error }: { error: Error | null }) {
  return error && <p role="alert">{error.message}</p>;
}

const user: string | null = await (await fetch('/me')).json();
createRoot(document.getElementById('app')!).render(
  <QueryClientProvider client={queryClient}>
    <HalodProvider url="/halod">{user ? <App user={user} /> : <Login />}</HalodProvider>
  </QueryClientProvider>,
);
