export default defineEventHandler(async (event) => (await halod).publish('news', await readBody(event)));
