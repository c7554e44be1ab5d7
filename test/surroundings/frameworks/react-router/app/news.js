import { halod } from '../lib/halod.js';

export async function action({ request }) {
  return Response.json(await halod.publish('news', await request.json()));
}
