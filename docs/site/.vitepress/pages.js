/**
 * Collects the site's pages by following the links from the README. A link to a source file or a folder leads to a page that
 * shows it, so the site needs no hosted repository. Only files that git does not ignore are published.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';

const PICTURE = /\.(?:png|webp|svg|ico)$/;
const DOWNLOAD = 'docs/openapi.json';
/** Code blocks are matched too, so that nothing inside them counts as a link. */
const CODE_OR_LINK = /^ *(`{3,}).*?^ *\1|(?<=\]\()(?!https?:)([^)#\s]+)/gms;
const LANGUAGES = { conf: 'nginx', service: 'ini', mjs: 'js', Dockerfile: 'docker' };
const HIGHLIGHTED = /^(?:[jt]sx?|json|py|ya?ml|toml|html|css)$/;

export function collectPages(root, folder) {
  const files = execFileSync('git', ['ls-files', '-co', '--exclude-standard'], { cwd: root, encoding: 'utf8' }).split(
    '\n',
  );
  const read = (path) => readFileSync(join(root, path));
  const write = (path, content) => {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), content);
  };
  const filesIn = (path) => files.filter((file) => file.startsWith(`${path}/`) && !PICTURE.test(file));
  const linked = new Set(['README.md']);
  const dead = [];
  const withSiteLinks = (path, text) =>
    text.replace(CODE_OR_LINK, (match, _fence, link) => {
      if (link === undefined) return match;
      const target = posix.join(posix.dirname(path), link).replace(/\/$/, '');
      if (files.includes(target) || filesIn(target).length > 0) linked.add(target);
      else dead.push(`${path}: ${link}`);
      return `./${posix.relative(posix.dirname(sitePathOf(path)), sitePathOf(target))}`;
    });

  rmSync(folder, { recursive: true, force: true });
  write('public/halo.svg', read('lib/console/assets/halo.svg'));
  linked.add(DOWNLOAD);
  // the loop also visits the paths that it adds
  for (const path of linked) {
    if (path === DOWNLOAD) write(`public/${path}`, read(path));
    else if (PICTURE.test(path)) write(path, read(path));
    else {
      const page = files.includes(path) ? filePage(path, String(read(path))) : folderPage(path, filesIn(path));
      write(sitePathOf(path), withSiteLinks(path, page));
    }
  }
  if (dead.length > 0) throw new Error(`these links lead to missing files:\n${dead.join('\n')}`);
}

/** The pages of source files have no dots in their names, which VitePress would take for assets or hidden files. */
function sitePathOf(path) {
  if (path === DOWNLOAD || PICTURE.test(path)) return path;
  return path.endsWith('.md') ? path.replace(/README\.md$/, 'index.md') : `${path.replaceAll('.', '-')}.md`;
}

function filePage(path, text) {
  if (path.endsWith('.md')) return text;
  const extension = path.split(/[./]/).at(-1);
  const language = HIGHLIGHTED.test(extension) ? extension : (LANGUAGES[extension] ?? 'text');
  const siblings = /^examples\/.+\//.test(path) ? `See also [the other files of this example](.).\n\n` : '';
  return sourcePage(path, `${siblings}\`\`\`\`${language}\n${text.trimEnd()}\n\`\`\`\``);
}

function folderPage(path, files) {
  const links = files.map(
    (file) => `- [\`${posix.relative(path, file)}\`](${posix.relative(posix.dirname(path), file)})`,
  );
  return sourcePage(path, links.join('\n'));
}

function sourcePage(path, body) {
  return `---\nsearch: false\naside: false\nnext: false\n---\n\n# \`${path}\`\n\n${body}\n`;
}
