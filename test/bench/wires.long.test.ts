/** The protocols of the compared systems, as the load generator speaks them. */
import test from 'ava';
import { paddedPayload } from '../../bench/harness/payload.js';
import { NatsParser } from '../../bench/peers/wires/nats.js';
import { WIRES } from '../../bench/peers/wires/registry.js';
import type { ReaderLink } from '../../bench/peers/wires/wire.js';

const payload = paddedPayload(128).toString();

/** Records what a reader sends, and what it reports to the load generator. */
function linkOf() {
  const calls = { sent: [] as string[], delivered: 0, ready: 0, redirects: [] as string[], faults: [] as string[] };
  const link: ReaderLink = {
    reader: 7,
    kind: 'own',
    channel: 'u7',
    send: (text) => calls.sent.push(text),
    ready: () => calls.ready++,
    deliver: (data, start, end) => {
      if (data.indexOf('{"s":"', start) >= 0 && end <= data.length) calls.delivered++;
    },
    redirect: (host, port) => calls.redirects.push(`${host}:${port}`),
    reportProblem: (why) => calls.faults.push(why),
  };
  return { link, calls };
}

function receive(wire: { message(data: Buffer, start: number, end: number): void }, text: string): void {
  const data = Buffer.from(text);
  wire.message(data, 0, data.length);
}

test('NATS messages are read correctly wherever their bytes are split', (t) => {
  const stream = `INFO {}\r\nMSG u.1 1 5\r\nhello\r\nPING\r\nHMSG u.1 1 d.2 4 11\r\nHDR:payload\r\nMSG u.1 1 0\r\n\r\n`;
  for (let cut = 0; cut <= stream.length; cut++) {
    const heard: string[] = [];
    const parser = new NatsParser({
      onLine: (line) => heard.push(line),
      onMessage: (head, data, start, end) => heard.push(`${head}=${data.toString('latin1', start, end)}`),
    });
    for (const part of [stream.slice(0, cut), stream.slice(cut)]) parser.push(Buffer.from(part));
    t.deepEqual(heard, ['INFO {}', 'MSG u.1 1 5=hello', 'PING', 'HMSG u.1 1 d.2 4 11=HDR:payload', 'MSG u.1 1 0=']);
  }
});

test('a JetStream reader that misses a message creates a new consumer, which starts after the last message it got', (t) => {
  const { link, calls } = linkOf();
  const wire = WIRES.jetstream.reader(link);
  wire.opened();
  receive(wire, 'MSG r.d.own.7.1 3 30\r\n{"delivered":{"stream_seq":4}}\r\n'); // the consumer was created
  t.is(calls.ready, 1);
  // the reply subject has a message's number in the stream (5, 9) and in the consumer (1, 3): there, 2 is missing
  receive(wire, `MSG d.own.7.1 2 $JS.ACK.U.c.1.5.1.0.0 ${payload.length}\r\n${payload}\r\n`);
  receive(wire, `MSG d.own.7.1 2 $JS.ACK.U.c.1.9.3.0.0 ${payload.length}\r\n${payload}\r\n`);
  t.is(calls.delivered, 1);
  t.regex(calls.sent.at(-1)!, /"opt_start_seq":6/);
});

test('a Socket.IO reader with recovery reconnects with its private id and its last offset', (t) => {
  const { link, calls } = linkOf();
  const wire = WIRES.socketio.reader(link);
  receive(wire, '0{"sid":"a"}');
  receive(wire, '40{"sid":"b","pid":"private"}');
  receive(wire, `42["m",${payload},"17-0"]`);
  receive(wire, '2');
  receive(wire, '0{"sid":"c"}');
  t.deepEqual(calls.sent, ['40', '3', '40{"pid":"private","offset":"17-0"}']);
  t.is(calls.delivered, 1);
});

test('a Centrifugo reader with history reconnects with its epoch and last offset, and answers pings', (t) => {
  const { link, calls } = linkOf();
  const wire = WIRES['centrifugo-history'].reader(link);
  wire.opened();
  t.is(calls.sent.at(-1), '{"id":1,"connect":{}}\n{"id":2,"subscribe":{"channel":"u7"}}');
  receive(wire, '{"id":1,"connect":{"client":"c"}}\n{"id":2,"subscribe":{"recoverable":true,"epoch":"e","offset":4}}');
  const push = (offset: number) => `{"push":{"channel":"u7","pub":{"data":${payload},"offset":${offset}}}}`;
  receive(wire, `${push(5)}\n{}\n${push(16)}`);
  t.is(calls.sent.at(-1), '{}');
  wire.opened();
  t.true(calls.sent.at(-1)!.endsWith('{"channel":"u7","recover":true,"epoch":"e","offset":16}}'));
  receive(wire, '{"id":2,"subscribe":{"epoch":"f","was_recovering":true}}');
  receive(wire, '{"push":{"channel":"u7","unsubscribe":{"code":2500}}}');
  t.true(calls.sent.at(-1)!.endsWith('{"channel":"u7","recover":true,"epoch":"f","offset":0}}'));
  receive(wire, '{"id":2,"error":{"code":100,"message":"internal server error"}}');
  t.is(calls.ready, 2);
  t.deepEqual(calls.faults, ['not recovered', '100 internal server error']);
});

test('a halod reader follows a redirect and resumes from its last position', (t) => {
  const { link, calls } = linkOf();
  const wire = WIRES.halod.reader(link);
  t.is(wire.upgrade().path, '/v1/ws?user=u7');
  receive(wire, '{"type":"redirect","url":"http://127.0.0.1:7401","reason":"owner"}');
  t.deepEqual(calls.redirects, ['127.0.0.1:7401']);
  receive(wire, '{"type":"subscribed","channel":"@u7","position":"1~aaaaaaaa.0","recovered":true}');
  receive(wire, `{"type":"message","id":"i","channel":"@u7","data":${payload},"position":"1~aaaaaaaa.3","time":1}`);
  t.is(calls.ready, 1);
  t.is(calls.delivered, 1);
  t.is(wire.upgrade().path, '/v1/ws?user=u7&after=1~aaaaaaaa.3');
  receive(wire, '{"type":"gap","channel":"@u7","reason":"size","position":"1~aaaaaaaa.9"}');
  t.is(calls.faults.length, 1);
});
