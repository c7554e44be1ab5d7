/** The documentation site. `npm run site` builds it into dist/site. To serve it below a path, set `SITE_BASE=/path/`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { slug } from 'github-slugger';
import { defineConfig } from 'vitepress';
import { collectPages } from './pages.js';
import { sidebarOf } from './sidebar.js';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const { description, version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const base = `/${process.env.SITE_BASE ?? ''}/`.replace(/\/+/g, '/');
// below this package, so that the pages find Vue
const srcDir = join(root, 'docs/site/dist/pages');
collectPages(root, srcDir);

// biome-ignore lint/style/noDefaultExport: VitePress needs it
export default defineConfig({
  title: 'halod',
  description,
  base,
  srcDir,
  outDir: join(root, 'dist/site'),
  cacheDir: 'dist/cache',
  head: [['link', { rel: 'icon', href: `${base}halo.svg` }]],
  ignoreDeadLinks: 'localhostLinks',
  metaChunk: true,
  // the search index is one large chunk, which loads on use
  vite: { build: { chunkSizeWarningLimit: 2_000 } },
  markdown: {
    // headings and braces mean what they mean on GitHub
    anchor: { slugify: (heading) => slug(heading) },
    attrs: { disable: true },
    config({ renderer: { rules } }) {
      const inlineCode = rules.code_inline;
      rules.code_inline = (...args) => inlineCode(...args).replace(/^<code(?=.*\{\{)/, '<code v-pre');
    },
  },
  themeConfig: {
    logo: '/halo.svg',
    nav: [
      { text: 'Tutorial', link: '/docs/tutorial' },
      { text: 'Manual', link: '/docs/' },
      {
        text: 'API',
        items: [
          { text: 'TypeScript', link: '/docs/reference/typescript' },
          { text: 'HTTP', link: '/docs/reference/http' },
          { text: 'OpenAPI document', link: '/docs/openapi.json' },
        ],
      },
      { text: version, link: '/CHANGELOG' },
    ],
    sidebar: sidebarOf(readFileSync(join(root, 'docs/README.md'), 'utf8')),
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        miniSearch: {
          searchOptions: {
            combineWith: 'AND',
            // guides rank above the index, the changelog and the design pages
            boostDocument: (id) => (/\/docs\/(?:#|design)|CHANGELOG/.test(id) ? 0.3 : 1),
          },
        },
      },
    },
  },
});
