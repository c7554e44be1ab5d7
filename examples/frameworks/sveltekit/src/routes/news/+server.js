import { halod } from '../../lib/server/halod.js';

export async function POST({ request }) {
  return Response.json(await halod.publish('news', await request.json()));
}
