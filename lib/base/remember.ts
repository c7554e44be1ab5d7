/** Sets a key in a map of at most `max` entries. If the map is full, its oldest key is deleted. */
export function remember<K, V>(map: Map<K, V>, key: K, value: V, max: number): void {
  if (map.set(key, value).size > max) map.delete(map.keys().next().value!);
}
