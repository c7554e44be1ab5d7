import { Body, Controller, Inject, Post } from '@nestjs/common';
import type { Node } from 'halod';

@Controller('news')
export class NewsController {
  constructor(@Inject('halod') private readonly halod: Node) {}

  // Anyone may call this route. A real app checks its login here.
  @Post()
  publish(@Body() news: { text: string }) {
    return this.halod.publish('news', news);
  }
}
