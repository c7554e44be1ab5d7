/** The app's routes. They never call halod: each change adds a row to the outbox, in the same transaction. */
import express, { type ErrorRequestHandler } from 'express';
import pg from 'pg';
import { announce, db, isMember, transaction } from './database.js';

export const api = express.Router().use(express.json());

api.use((req, res, next) => (req.session!['user'] ? next() : res.sendStatus(401)));

api.get('/projects', async (req, res) => {
  const sql = 'select id, p.name, last, read from projects p join members m on project = id where m.name = $1';
  res.json((await db.query(`${sql} order by id`, [req.session!['user']])).rows);
});

api.use('/projects/:project', async (req, res, next) => {
  if (await isMember(req.session!['user'], req.params.project)) next();
  else res.sendStatus(403);
});

// The board

api.get('/projects/:project/issues', async (req, res) => {
  res.json((await db.query('select * from issues where project = $1 order by id', [req.params.project])).rows);
});

/** `sql` returns the issue that it has changed, if that exists. */
function changeIssue(sql: string, values: unknown[]): Promise<object | null> {
  return transaction(async (tx) => {
    const [issue] = (await tx.query(sql, values)).rows;
    if (issue) await announce(tx, [`board:${issue.project}`], issue);
    return issue ?? null;
  });
}

api.post('/projects/:project/issues', async (req, res) => {
  const sql = 'insert into issues (project, title) values ($1, $2) returning *';
  res.json(await changeIssue(sql, [req.params.project, req.body?.title]));
});

api.patch('/projects/:project/issues/:id', async (req, res) => {
  const sql = 'update issues set status = $3, version = version + 1 where project = $1 and id = $2 returning *';
  res.json(await changeIssue(sql, [req.params.project, req.params.id, req.body?.status]));
});

api.delete('/projects/:project/issues/:id', async (req, res) => {
  const sql = 'delete from issues where project = $1 and id = $2 returning *, true as deleted';
  res.json(await changeIssue(sql, [req.params.project, req.params.id]));
});

// The chat

api.get('/projects/:project/messages', async (req, res) => {
  const sql = 'select * from messages where project = $1 and number < $2 order by number desc limit 30';
  res.json((await db.query(sql, [req.params.project, req.query['before'] || 2 ** 31 - 1])).rows);
});

api.post('/projects/:project/messages', async (req, res) => {
  const [id, user] = [Number(req.params.project), req.session!['user']];
  const message = await transaction(async (tx) => {
    // the lock on the project puts the room's messages into one order
    const [{ last }] = (await tx.query('update projects set last = last + 1 where id = $1 returning last', [id])).rows;
    const sql = 'insert into messages (project, number, author, text) values ($1, $2, $3, $4) returning *';
    const [message] = (await tx.query(sql, [id, last, user, req.body?.text])).rows;
    await announce(tx, [`chat:${id}`], message);
    await markRead(tx, id, user, last);
    const members = await tx.query('select name from members where project = $1', [id]);
    const channels = members.rows.map(({ name }) => `@${name}`);
    await announce(tx, channels, { id, last });
    return message;
  });
  res.json(message);
});

async function markRead(tx: pg.PoolClient, id: number, user: string, read: number): Promise<void> {
  const sql = 'update members set read = $3 where project = $1 and name = $2 and read < $3 returning read';
  const [changed] = (await tx.query(sql, [id, user, read])).rows;
  if (changed) await announce(tx, [`@${user}`], { id, read: changed.read });
}

api.put('/projects/:project/read', async (req, res) => {
  await transaction((tx) => markRead(tx, Number(req.params.project), req.session!['user'], req.body?.read));
  res.json(null);
});

// The members. Each of them may add and remove others.

api.get('/projects/:project/members', async (req, res) => {
  res.json((await db.query('select name from members where project = $1 order by name', [req.params.project])).rows);
});

function changeMember(sql: string, project: number, user: string): Promise<null> {
  return transaction(async (tx) => {
    const { rowCount } = await tx.query(sql, [project, user]);
    if (rowCount) await announce(tx, [`members:${project}`, `@${user}`], { user });
    return null;
  });
}

api.put('/projects/:project/members/:user', async (req, res) => {
  // `for share` waits for a message that is being sent, whose recipients would lack the new member
  const sql = `insert into members (project, name, read) select id, $2, last from projects where id = $1 for share
    on conflict do nothing`;
  res.json(await changeMember(sql, Number(req.params.project), req.params.user));
});

api.delete('/projects/:project/members/:user', async (req, res) => {
  const sql = 'delete from members where project = $1 and name = $2';
  res.json(await changeMember(sql, Number(req.params.project), req.params.user));
});

// The tables check the input. PostgreSQL's codes for invalid data and for violated constraints begin with 22 and 23.
api.use(((error, _req, res, next) => {
  if (error instanceof pg.DatabaseError && /^2[23]/.test(error.code!)) res.status(400).send(error.message);
  else next(error);
}) satisfies ErrorRequestHandler);
