/**
 * The log of a node on stderr: `HALOD_LOG=*` for everything, or topics such as `HALOD_LOG=links,member`. Alarms and
 * internal errors do not need this variable: they become `warning` events, and go to stderr if there is no listener. The log never
 * contains tokens, secrets or data. Control characters are escaped, and each topic is limited to 50 lines a second.
 */

import createDebug from 'debug';
import { escapeControls } from '../../base/control-characters.js';
import { matches } from '../../wire/wildcards.js';

export type Log = (topic: string, text: string) => void;

const LINES_PER_SECOND = 50;
/** Topics that go to `onAlarm` whatever `HALOD_LOG` says, and the prefix of their lines. */
const ALARM_PREFIXES: Readonly<Record<string, string>> = { alarm: 'ALARM: ', error: 'internal error: ' };

const CHOSEN_TOPICS = (process.env['HALOD_LOG'] ?? '').split(',').map((pattern) => pattern.trim());

/** `onAlarm` gets alarms and internal errors. It must not call the core, which may be the one that logs. */
export function createLog(nodeId: string, onAlarm: (text: string) => void): Log {
  const topics = new Map<string, Topic>();
  const label = nodeId.slice(0, 6);
  return (topic, text) => {
    let current = topics.get(topic);
    if (!current) {
      const debug = createDebug(`halod:${topic}`);
      // `createDebug.enable` would replace the app's namespaces, and write them to the environment
      if (CHOSEN_TOPICS.some((pattern) => matches(pattern, topic))) debug.enabled = true;
      const prefix = ALARM_PREFIXES[topic];
      current = {
        isOn: () => prefix !== undefined || debug.enabled,
        write: prefix === undefined ? (line) => debug('%s', `${label} ${line}`) : (line) => onAlarm(prefix + line),
        second: 0,
        lines: 0,
      };
      topics.set(topic, current);
    }
    if (!current.isOn()) return;
    const second = Math.floor(performance.now() / 1_000);
    if (second !== current.second) {
      if (current.lines > LINES_PER_SECOND) current.write(`… ${current.lines - LINES_PER_SECOND} more lines`);
      current.second = second;
      current.lines = 0;
    }
    current.lines++;
    if (current.lines <= LINES_PER_SECOND) current.write(escapeControls(text));
  };
}

interface Topic {
  readonly isOn: () => boolean;
  readonly write: (line: string) => void;
  /** The last second in which something was logged, and its number of lines. */
  second: number;
  lines: number;
}
