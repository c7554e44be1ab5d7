import { Module } from '@nestjs/common';
import { halodProvider } from './halod.provider.js';
import { NewsController } from './news.controller.js';

@Module({ controllers: [NewsController], providers: [halodProvider] })
export class AppModule {}
