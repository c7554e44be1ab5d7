/** Nest's signal handler closes the app, and raises the signal again. Without decorators, the app needs no build. */
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import express from 'express';
import { sharedNode } from 'halod';
import { pipeEvents, reportReadiness, store } from './news.js';

class AppModule {}
Module({ providers: [{ provide: 'halod', useFactory: () => sharedNode({ env: true }) }] })(AppModule);
const app = (await NestFactory.create(AppModule, { logger: ['error'] })).enableShutdownHooks();
const node = app.get('halod');
reportReadiness(node);
const routes = app.getHttpAdapter();
routes.post('/news', express.json(), async (request, response) => response.json(await store(node, request.body)));
routes.get('/events', (request, response) => pipeEvents(node, request, response));
await app.listen(process.env.PORT, process.env.HOST);
