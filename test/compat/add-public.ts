/** `npm run compat:public`: adds what is new to public.txt. It never drops a line, and fails if one is no longer true. */
import { writeFile } from 'node:fs/promises';
import { answerLines } from './public/answers.js';
import { commandLines } from './public/commands.js';
import { declaredLines } from './public/declared.js';
import { brokenLines, grownList, LIST_PATH, readList } from './public/list.js';

const listed = await readList();
const found = [...declaredLines(), ...(await answerLines()), ...(await commandLines())];
await writeFile(LIST_PATH, grownList(listed, found));
console.log(`added ${(await readList()).length - listed.length} lines to ${LIST_PATH}`);
for (const line of brokenLines(listed, found)) {
  console.error(`no longer true: ${line}`);
  process.exitCode = 1;
}
