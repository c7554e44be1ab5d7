/** The oldest release whose nodes and clients work with this one. Its protocol between nodes is `WIRE_VERSIONS.oldestWire`. */
export const OLDEST_RELEASE = '1.0.0';

/** `release` is a version such as `1.2.0` or `1.0.0-rc.5`. A prerelease comes before its release. */
export function isTooOld(release: string): boolean {
  const [version = '', prerelease] = release.split('-');
  const order = version.localeCompare(OLDEST_RELEASE, 'en', { numeric: true });
  return order < 0 || (order === 0 && prerelease !== undefined);
}
