/** The option `data`: a directory, or `false` for memory only. */
import { join } from 'node:path';
import type { Launcher } from './openness.js';

/** An empty value is what a missing variable turns into, so it chooses nothing. */
export function isDataChosen(data: unknown): boolean {
  return data !== undefined && data !== '';
}

/**
 * The directory of a node that was given none, or '' for memory. An app must not guess one, because its parallel tests
 * would share it, and its images would copy the node's identity.
 */
export function defaultDirectory(launcher: Launcher, port: number): string {
  return launcher === 'start' && port !== 0 ? join('.halod', String(port)) : '';
}
