/** Makes an app choose between a directory and memory, wherever a restart would lose something that matters. */
import { HalodError } from '../../base/errors.js';
import { isDataChosen } from '../../config/data.js';
import { type GivenOptions, OptionError } from '../../config/options.js';
import { checkAllRead } from './data-layout.js';

const HOW_TO_CHOOSE =
  "pass `data: '/var/lib/halod'` with a directory that survives a restart, or `data: false` to keep everything in memory " +
  '(with `env: true`, set HALOD_DATA to a directory or to false)';

/** Node keeps the arguments of `listen` in this property, as `family:address:port`. Nothing public has the requested port. */
export interface ListeningServer {
  readonly _connectionKey?: string | undefined;
}

export class DataChoice {
  readonly #given: GivenOptions;
  readonly #server: ListeningServer | undefined;

  /** `given` includes the options from the environment. `server` is the app's. */
  constructor(given: GivenOptions, server: object | undefined) {
    this.#given = given;
    this.#server = server;
  }

  /** @throws OptionError if the choice is missing, or if the workers of `halod start` have left data in the directory */
  checkStart(): void {
    const { data } = this.#given;
    if (data) checkAllRead(data, [data]);
    if (isDataChosen(data) || process.env['NODE_ENV'] !== 'production') return;
    const problem = 'must be set in production, because a restart loses the keys, jobs and revocations in memory';
    throw new OptionError('data', `data: ${problem}; ${HOW_TO_CHOOSE}`);
  }

  /** @throws HalodError */
  checkNewGroup(): void {
    const refusal = this.refusalOfGroups();
    if (refusal !== null) throw new HalodError('bad-request', refusal.message);
  }

  /** Many servers never set `NODE_ENV`, so only a clear sign of development or of a test spares the choice. */
  refusalOfGroups(): OptionError | null {
    if (isDataChosen(this.#given.data) || ['development', 'test'].includes(process.env['NODE_ENV'] ?? '')) return null;
    if (this.#given.port === 0 || this.#server?._connectionKey?.endsWith(':0')) return null;
    const problem = 'a group needs the option `data` on its node, because a restart loses the jobs in memory';
    return new OptionError('data', `${problem}; ${HOW_TO_CHOOSE}`);
  }
}
