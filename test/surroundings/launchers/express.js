/** It has no signal handler. */
import { createServer } from 'node:http';
import express from 'express';
import { createNode } from 'halod';
import { pipeEvents, reportReadiness, store } from './news.js';

const app = express().use(express.json());
const server = createServer(app);
const node = await createNode({ server, env: true });
reportReadiness(node);
app.post('/news', async (request, response) => response.json(await store(node, request.body)));
app.get('/events', (request, response) => pipeEvents(node, request, response));
server.listen(process.env.PORT, process.env.HOST);
