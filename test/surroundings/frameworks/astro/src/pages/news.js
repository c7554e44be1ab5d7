import { halod } from '../../lib/halod.js';

export async function POST({ request }) {
  return Response.json(await halod.publish('news', await request.json()));
}
