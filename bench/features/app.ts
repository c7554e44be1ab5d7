/** An app's process, which runs the tasks of one group of rows. */
import { exposeToParent } from '../harness/remote.js';
import { rowsOf } from './row.js';
import { TaskRunner } from './tasks.js';

exposeToParent(async () => {
  await rowsOf(process.env['BENCH_GROUP']!);
  return new TaskRunner();
});
