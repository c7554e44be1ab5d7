import { createFileRoute } from '@tanstack/react-router';
import { halod } from '../../lib/halod.js';

const POST = async ({ request }) => Response.json(await halod.publish('news', await request.json()));

export const Route = createFileRoute('/news')({ server: { handlers: { POST } } });
