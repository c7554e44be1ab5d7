/** Makes the sidebar from docs/README.md: a group for each heading, and an item for the first link of each list item. */
import { posix } from 'node:path';

export function sidebarOf(index) {
  const [, ...sections] = index.split(/^## /m);
  return sections.map((section, position) => ({
    text: section.split('\n')[0],
    collapsed: position > 0,
    items: itemsOf(section),
  }));
}

function itemsOf(section) {
  const items = [];
  for (const [, indent, text, path] of section.matchAll(/^( *)- \[(.*?)\]\((.*?)\)/gm)) {
    const item = { text, link: posix.join('/docs', path) };
    const parent = items.at(-1);
    if (indent === '') items.push(item);
    else Object.assign(parent, { collapsed: true, items: [...(parent.items ?? []), item] });
  }
  return items;
}
