import { halod } from '../../lib/server/halod.js';

// Anyone may call this route. A real app checks its login here.
export async function POST({ request }) {
  return Response.json(await halod.publish('news', await request.json()));
}
