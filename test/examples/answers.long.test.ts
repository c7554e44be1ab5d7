/** examples/answers, with a language model that answers from a script. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { type Client, connect } from '../../lib/client/index.js';
import type { Node } from '../../lib/index.js';
import { ROOT } from '../architecture/sources.js';
import { within } from '../node/running.js';

type Model = Record<string, unknown>;

const example = (file: string) => import(pathToFileURL(join(ROOT, 'examples/answers', file)).href);
const { startAnswers }: { startAnswers(model: Model, port: number): Promise<Node> } = await example('answers.js');
const { scriptedModel }: { scriptedModel(words: string[], delayMs: number): Model } = await example('script.js');

const WORDS = Array.from({ length: 400 }, (_, i) => `word ${i}. `);

async function ask(t: ExecutionContext, model: Model): Promise<{ newClient(): Client; channel: string }> {
  const node = await startAnswers(model, 0);
  t.teardown(() => node.close({ drain: false }));
  const response = await fetch(new URL('/', node.url), { method: 'POST', body: 'Why?' });
  const newClient = (): Client => {
    const client = connect(node.url);
    t.teardown(() => client.close());
    return client;
  };
  return { newClient, channel: await response.text() };
}

test('a page that is reloaded during an answer gets all of it, and learns that it is complete', async (t) => {
  const { newClient, channel } = await ask(t, scriptedModel(WORDS, 1));
  const read = async (limit: number) => {
    let text = '';
    for await (const { data } of newClient().subscribe(channel, { after: 'start' })) {
      text += data;
      if (text.length > limit) break;
    }
    return text;
  };
  const beginning = await within(read(1_000), 'the beginning of the answer');
  t.true(beginning.length < WORDS.join('').length);
  t.is(await within(read(Number.POSITIVE_INFINITY), 'the whole answer'), WORDS.join(''));
});

test('if the model fails, readers of the answer get the reason', async (t) => {
  const doStream = () => Promise.reject(new Error('no credit left'));
  const { newClient, channel } = await ask(t, Object.assign(scriptedModel([], 0), { doStream }));
  const reading = (async () => {
    for await (const _ of newClient().subscribe(channel, { after: 'start' })) t.fail('there is no answer');
  })();
  await t.throwsAsync(within(reading, 'the reason'), { code: 'aborted', message: /no credit left/ });
});
