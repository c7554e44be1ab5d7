-- Each instance runs this file at its start, one at a time.
select pg_advisory_xact_lock(1);

-- Each project has a board and a chat room. `last` is the number of the room's newest message.
create table if not exists projects (id serial primary key, name text not null, last int not null default 0);

-- `read` and `mailed` are numbers of messages. The name of a user becomes a part of a channel's name.
create table if not exists members (
  project int references projects,
  name text check (name ~ '^[a-z0-9]{1,30}$'),
  read int not null default 0,
  mailed int not null default 0,
  primary key (project, name)
);

create table if not exists issues (
  id serial primary key,
  project int not null references projects,
  title text not null check (length(title) between 1 and 200),
  status text not null default 'todo' check (status in ('todo', 'doing', 'done')),
  version int not null default 1
);

create table if not exists messages (
  project int references projects,
  number int,
  author text not null,
  text text not null check (length(text) between 1 and 2000),
  primary key (project, number)
);

create table if not exists outbox (id bigserial primary key, channels text[] not null, data jsonb not null);

-- Sample data: 300 projects, of which only ann can see the second.
with created as (
  insert into projects (name)
  select coalesce((array['Launch', 'Hiring'])[n], 'Customer ' || n) from generate_series(1, 300) n
  where not exists (select from projects)
  returning id
)
insert into members (project, name)
select id, name from created, unnest(array['ann', 'bob', 'eve']) name where id <> 2 or name = 'ann';
