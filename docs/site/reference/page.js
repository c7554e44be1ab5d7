/** Writes the Markdown page of one entry point: a section for each export, with its properties as a list. */
import Slugger from 'github-slugger';
import { Comment, ReflectionKind } from 'typedoc';
import { aliasText, nameText, signatureText, typeText } from './signatures.js';

const GUIDES = {
  halod: '[the embedded node](../../node.md)',
  'halod/client': '[the client](../../client.md)',
  'halod/react': '[React](../../components.md#react)',
  'halod/vue': '[Vue](../../components.md#vue)',
  'halod/svelte': '[Svelte](../../components.md#svelte)',
  'halod/token': '[tokens](../../access.md#tokens)',
};
/** Facts that other pages generate from the code. */
const SEE_ALSO = {
  CreateNodeOptions: '[Options](../../options.md) lists those defaults.',
  ErrorCode: '[Errors](../../errors.md) explains each code.',
};
/** The definitions of these types would tell a reader less than their comments do. */
const WITHOUT_DEFINITION = new Set(['Action', 'SourceOptions', 'NodeOptions', 'GivenOptions', 'ErrorCode', 'ERRORS']);

export class Page {
  /** The public members that lack a doc comment. `markdown` fills the list. */
  undocumented = [];
  #entry;
  #supporting;
  /** It grows while the page is written, by the supporting types that the page mentions. */
  #sections;
  #links = new Map();

  constructor(entry, { entries, supporting }) {
    this.#entry = entry;
    this.#supporting = supporting;
    this.#sections = new Set(inReadingOrder(entry.exports));
    for (const { name } of supporting) this.#links.set(name, `#${name.toLowerCase()}`);
    // this entry comes last, so that its own sections win
    for (const each of [...entries, entry]) {
      const slugger = new Slugger();
      for (const { name } of inReadingOrder(each.exports))
        this.#links.set(name, `${each === entry ? '' : each.file}#${slugger.slug(name)}`);
    }
  }

  markdown() {
    const { name, exports } = this.#entry;
    const main = inReadingOrder(exports).filter((each) => rankOf(each) < 3);
    const blocks = [
      `# ${name}`,
      '<!-- `npm run docs:reference` writes this page from the doc comments in lib/. -->',
      `This page is the [TypeScript reference](../typescript.md) of \`${name}\`. For an introduction, read the guide to ${GUIDES[name] ?? '[adapters](../../adapters.md)'}.`,
      main.length > 3 && `Jump to ${main.map((each) => this.#link(each.name)).join(', ')}.`,
    ];
    for (const section of this.#sections) blocks.push(this.#section(section));
    return `${blocks.flat(Infinity).filter(Boolean).join('\n\n')}\n`;
  }

  #section(section) {
    const { name, declaration } = section;
    if (declaration.signatures) return [`## ${name}`, this.#overloads(declaration)];
    const members = (declaration.children ?? []).toSorted((a, b) => memberRankOf(a) - memberRankOf(b));
    const definition = declaration.type && !WITHOUT_DEFINITION.has(name) && aliasText(declaration);
    return [
      `## ${name}`,
      definition && this.#code(definition),
      this.#summary(declaration),
      SEE_ALSO[name],
      this.#supporting.includes(section) && 'You cannot import this type by name.',
      definition && this.#mentions(definition, name),
      this.#tags(declaration),
      members.flatMap((member) => (member.signatures ? [] : this.#property(member))).join('\n'),
      members.map(
        (member) => member.signatures && [`### ${name}.${member.name.replace(/[[\]]/g, '')}`, this.#overloads(member)],
      ),
    ];
  }

  /** An overload that only inherits its comment exists for the compiler. The common case, one channel, comes first. */
  #overloads({ signatures }) {
    const summaries = signatures.map(({ comment }) => Comment.combineDisplayParts(comment?.summary));
    const takesPattern = ({ parameters }) => Number(parameters?.[0]?.name === 'pattern');
    return signatures
      .filter((_, index) => summaries.indexOf(summaries[index]) === index)
      .toSorted((a, b) => takesPattern(a) - takesPattern(b))
      .map((signature) => {
        const text = signatureText(signature);
        return [this.#code(text), this.#summary(signature), this.#mentions(text), this.#tags(signature)];
      });
  }

  #property(member) {
    const { isOptional } = member.flags;
    const described = member.getSignature ?? member;
    const type = this.#renamed(typeText(described.type, isOptional));
    const isLink = this.#links.has(type.replace(/^readonly |<\w+>|\[\]/g, ''));
    const shown = isLink ? this.#link(/[A-Z]\w+/.exec(type)[0], type) : `\`${type}\``;
    const text = [this.#summary(described), !isLink && this.#mentions(type)].filter(Boolean).join(' ');
    return `- **\`${nameText(member)}${isOptional ? '?' : ''}\`**: ${shown}<br>${text.replace(/\n+/g, '\n  ')}`;
  }

  #summary(reflection) {
    const deprecation = reflection.comment?.getTag('@deprecated');
    if (deprecation) return `**Deprecated.** ${Comment.combineDisplayParts(deprecation.content)}`;
    const text = Comment.combineDisplayParts(reflection.comment?.summary);
    if (text === '') this.undocumented.push(reflection.getFriendlyFullName());
    return text.replace(/(?<!\n)\n(?!\n|- ) */g, ' ').replace(/`([A-Z]\w+)`/g, (_, name) => this.#link(name));
  }

  #tags({ comment }) {
    return (comment?.blockTags ?? []).map(({ tag, content }) => {
      const text = Comment.combineDisplayParts(content);
      if (tag === '@throws') return `Throws ${text.replace(/\b[A-Z]\w+Error\b/g, (name) => this.#link(name))}.`;
      return tag === '@example' && ['Example:', text];
    });
  }

  /** Blocks that are marked `ts` are compiled by a test, which a bare signature would fail. */
  #code(text) {
    return `\`\`\`typescript\n${this.#renamed(text)}\n\`\`\``;
  }

  /** Links to the types in a piece of code, because code cannot contain links. */
  #mentions(code, except) {
    const names = new Set(this.#renamed(code).match(/\b[A-Z]\w+\b(?!\()/g));
    const known = [...names].filter((name) => this.#links.has(name) && name !== except);
    return known.length > 0 && `See ${known.map((name) => this.#link(name)).join(', ')}.`;
  }

  #link(name, label = name) {
    const supporting = this.#supporting.find((each) => each.name === name);
    if (supporting) this.#sections.add(supporting);
    return this.#links.has(name) ? `[\`${label}\`](${this.#links.get(name)})` : `\`${label}\``;
  }

  /** Uses the names of this entry: what `halod` exports as `WireMessage` is `Message` in `halod/client`. */
  #renamed(code) {
    return code.replace(
      /\w+/g,
      (word) => this.#entry.exports.find((each) => each.declaration.name === word)?.name ?? word,
    );
  }
}

function inReadingOrder(exports) {
  return exports.toSorted((a, b) => rankOf(a) - rankOf(b) || a.name.localeCompare(b.name, 'en'));
}

/** Functions come first, then the objects that they return, then options and events, and then all other types. */
function rankOf({ name, declaration }) {
  if (declaration.kindOf(ReflectionKind.Function)) return 0;
  if (/^(?:Node|Client|Publisher|Subscription|ChannelPubSub)$/.test(name)) return 1;
  return /(?:(?:CreateNode|Client|Publish|Subscribe|Consume)Options|(?<!Socket)Events|Subscription|View|Message)$/.test(
    name,
  )
    ? 2
    : 3;
}

/** The methods of every emitter come last, and so do the many options that a standalone node has too. */
function memberRankOf({ name, sources }) {
  if (sources?.[0].fileName.endsWith('config/options.ts')) return 1;
  return ['on', 'once', 'off', '[asyncDispose]'].indexOf(name) + 1;
}
