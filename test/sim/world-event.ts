/** Something that happens in a simulated world at a given time. */
export abstract class SimEvent {
  readonly time: number;
  /** Of two events at the same time, the one with the lower number comes first. */
  order = 0;

  constructor(time: number) {
    this.time = time;
  }

  abstract run(): void;
}
