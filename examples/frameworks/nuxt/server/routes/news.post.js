// Anyone may call this route. A real app checks its login here.
export default defineEventHandler(async (event) => (await halod).publish('news', await readBody(event)));
