import test from 'ava';
import { parseChatLine, parseChatLog, SERVER_NICK, UNKNOWN_NICK } from '../../bench/replay/chat-log.js';

test('a message has a time, a nick and a text', (t) => {
  t.like(parseChatLine('[09:14] <crimsun> does it work?'), {
    kind: 'message',
    nick: 'crimsun',
    minute: 9 * 60 + 14,
    text: 'does it work?',
  });
});

test('a nick may hold anything but a closing angle bracket', (t) => {
  t.is(parseChatLine('[09:15] <|QuaD-> totem <xine>').nick, '|QuaD-');
});

test('a message may be empty', (t) => {
  t.like(parseChatLine('[07:54] <rosendahl>'), { kind: 'message', nick: 'rosendahl', text: '' });
});

test('an action is distinguished from a message', (t) => {
  t.like(parseChatLine('[10:00]  * ada pours tea'), { kind: 'action', nick: 'ada', text: 'pours tea' });
});

test('a line from the server, such as a join, has the nick `===` and no time', (t) => {
  t.like(parseChatLine('=== ada [~ada@host] has joined #x'), { kind: 'event', nick: SERVER_NICK, minute: -1 });
});

test('a line in an unknown format is kept unchanged', (t) => {
  for (const line of ['', ' ', '[25:61]', '<ada> no time', '\u0001\ufffd']) {
    const parsed = parseChatLine(line);
    t.is(parsed.line, line);
    t.is(parsed.nick, UNKNOWN_NICK);
  }
});

test('a nick may be a space', (t) => {
  t.like(parseChatLine('[09:14] < > '), { line: '[09:14] < > ', nick: ' ' });
});

test('a log has as many items as lines, with or without a newline at the end', (t) => {
  t.is(parseChatLog('a\n\nb\n').length, 3);
  t.is(parseChatLog('a\n\nb').length, 3);
  t.is(parseChatLog('').length, 0);
  t.is(parseChatLog('\n').length, 1);
});

test('a carriage return stays part of the line', (t) => {
  t.is(parseChatLine('[09:14] <ada> hi\r').line, '[09:14] <ada> hi\r');
});
