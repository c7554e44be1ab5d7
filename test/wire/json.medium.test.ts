import test from 'ava';
import * as fc from 'fast-check';
import { LIMITS } from '../../lib/base/limits.js';
import { isData, parseCommands, parseJson, parseMessages, TOO_DEEP } from '../../lib/wire/json.js';

const nested = (depth: number): string => '['.repeat(depth) + ']'.repeat(depth);

test('data stays the text that was sent, on one line, and all else is parsed', (t) => {
  const frame = '{"ref":7,"messages":[{"d\\u0061ta":[1.50,\r\n"ü"],"seq":1e1,"id":"a\\n"},{"data":1,"data":2}]}';
  t.deepEqual(parseMessages(frame), { ref: 7, messages: [{ data: '[1.50, "ü"]', seq: 10, id: 'a\n' }, { data: '2' }] });
});

test('data of any depth is only marked, and `__proto__` is ignored', (t) => {
  const frame = `[{"data":${nested(32)}},{"data":${nested(33)}},{"data":${nested(50_000)}},{"__proto__":{"ref":1}}]`;
  t.deepEqual(parseMessages(frame), [{ data: nested(32) }, { data: TOO_DEEP }, { data: TOO_DEEP }, {}]);
});

test('the values in data do not add up to the limit for a frame', (t) => {
  const data = new Array(100).fill({});
  const { messages } = parseMessages(JSON.stringify({ messages: new Array(1_000).fill({ data }) })) as {
    messages: unknown[];
  };
  t.is(messages.length, 1_000);
  t.throws(() => parseJson(JSON.stringify(new Array(LIMITS.jsonValuesMax).fill([]))), { code: 'too-large' });
});

test('what is not JSON is refused, with the place of the mistake', (t) => {
  const numbers = ['01', '1.', '.5', '-', '+1', '1e', '1e+'];
  const strings = ['"\\u12x4"', '"\\x"', '"\n"', '"a', '"\\'];
  for (const data of [
    ...numbers,
    ...strings,
    'tru',
    'nulL',
    '[1,]',
    '{"a":1,}',
    '{"a"}',
    '{a:1}',
    '[1 2]',
    '[1}',
    '',
  ]) {
    t.false(isData(data), data);
    t.throws(() => parseMessages(`{"data":${data}}`), { code: 'bad-json' }, data);
  }
  t.throws(() => parseMessages('{"a":€}'), { message: 'invalid JSON: unexpected "€" after 5 bytes' });
});

test('stored data must be on one line, and not too deep', (t) => {
  t.deepEqual(
    [' [1,\t2] ', nested(32), '[1,\n2]', nested(33), '1 1'].map((data) => isData(data)),
    [true, true, false, false, false],
  );
});

test('a frame, whole or damaged, is accepted and read as by JSON.parse', async (t) => {
  const value = fc.jsonValue({ maxDepth: 3, stringUnit: 'binary' });
  const item = fc.record({ channel: fc.string(), data: value, seq: fc.maxSafeInteger(), other: value });
  const damage = fc.constantFrom('', '"', '}', ']', '\\', ' ', '\n', '0', ',', 'e', '-');
  const outcomeOf = (parse: () => unknown): unknown => {
    try {
      return parse();
    } catch {
      return 'refused';
    }
  };
  const withParsedData = (m: { data?: string } | null) => (m?.data ? { ...m, data: JSON.parse(m.data) } : m);
  await fc.assert(
    fc.property(fc.array(item, { maxLength: 3 }), fc.nat(2), fc.nat(), damage, (items, indent, index, char) => {
      const frame = JSON.stringify(items, null, indent);
      const at = index % frame.length;
      for (const text of [frame, frame.slice(0, at) + char + frame.slice(at + 1)]) {
        const bytes = Buffer.from(text);
        t.deepEqual(
          outcomeOf(() => (parseMessages(bytes) as []).map(withParsedData)),
          outcomeOf(() => JSON.parse(bytes.toString())),
          text,
        );
      }
    }),
    { numRuns: 1_500, seed: 1 },
  );
});

test('what follows the end of the data does not count', (t) => {
  for (const text of ['12.5e+3', '-1', 'true', '"a\\"\\u00e9"', '[1,{"a":null}]']) {
    const bytes = Buffer.from(`x${text}1`);
    for (let end = 1; end <= bytes.length; end++) t.is(isData(bytes, 1, end), isData(bytes.toString('utf8', 1, end)));
  }
});

test('each message of a frame has its own publisher, however alike they are', (t) => {
  const text = JSON.stringify(
    ['ab', 'ab', 'abc', 'ab', 'a"', 'a"', 1, 12, 'é', 'é'].map((publisher) => ({ publisher })),
  );
  t.deepEqual(parseMessages(text), JSON.parse(text));
});

test('commands follow each other, and their data stays text at each of the outer levels', (t) => {
  const text = '{"data":1.50}\n{"commands":[{"publish":{"data":12345678901234567890,"tags":{"data":"a"}}}]} 7\n';
  t.deepEqual(parseCommands(text), [
    { data: '1.50' },
    { commands: [{ publish: { data: '12345678901234567890', tags: { data: 'a' } } }] },
    7,
  ]);
  t.deepEqual(parseCommands(' '), []);
  for (const invalid of ['{"a":1}}', '{"data":}', '[1,]', '{"a":[', '1 '.repeat(LIMITS.jsonValuesMax + 1)])
    t.throws(() => parseCommands(invalid));
});
