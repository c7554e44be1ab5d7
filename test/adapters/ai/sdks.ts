/** Loads a major version of the AI SDK with its bindings and providers, and with a transport that is built on that version. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { AbstractChat, ChatInit, LanguageModel, UIMessage } from 'ai';
import { build, type PluginBuild } from 'esbuild';
import { Window } from 'happy-dom';
import { compileModule } from 'svelte/compiler';
import type { HalodChatTransport } from '../../../lib/adapters/ai/index.js';
import { ROOT } from '../../architecture/sources.js';

export const LIBRARIES = join(ROOT, 'test/surroundings/ai');

/** A chat in a mounted component. Its fields are what the component would render. */
export type MountedChat = Pick<
  AbstractChat<UIMessage>,
  'status' | 'error' | 'messages' | 'sendMessage' | 'regenerate' | 'stop' | 'addToolOutput' | 'addToolApprovalResponse'
> & { unmount(): void };

type Mount = (init: ChatInit<UIMessage>) => MountedChat;
type Provider = (options: { baseURL: string; apiKey: string }) => (model: string) => LanguageModel;

export interface Sdk {
  readonly ai: typeof import('ai');
  readonly HalodChatTransport: typeof HalodChatTransport;
  readonly bindings: Record<string, Mount>;
  readonly providers: Record<string, Provider>;
}

/** Each binding calls `follow` as the manual says. */
const SOURCES: Record<string, string> = {
  'react.js': `
    import { useChat } from '@ai-sdk/react';
    import { createElement, useEffect } from 'react';
    import { flushSync } from 'react-dom';
    import { createRoot } from 'react-dom/client';
    export function React(init) {
      let chat;
      function Page() {
        chat = useChat(init);
        useEffect(() => init.transport.follow?.(chat), [chat.id]);
      }
      const root = createRoot(document.createElement('div'));
      const render = () => (flushSync(() => root.render(createElement(Page))), chat);
      render();
      const get = (_, key) => (key === 'unmount' ? () => root.unmount() : render()[key]);
      return new Proxy({}, { get, set: (_, _key, messages) => (chat.setMessages(messages), true) });
    }`,
  'vue.js': `
    import { useChat } from '@ai-sdk/vue';
    import { createApp, proxyRefs, watchPostEffect } from 'vue';
    export function Vue(init) {
      let chat;
      const app = createApp({
        setup() {
          chat = useChat(init);
          if (init.transport.follow) watchPostEffect((onCleanup) => onCleanup(init.transport.follow(chat)));
          return () => null;
        },
      });
      app.mount(document.createElement('div'));
      return proxyRefs({ ...chat, unmount: () => app.unmount() });
    }`,
  'chat.svelte.js': `
    import { Chat } from '@ai-sdk/svelte';
    import { flushSync } from 'svelte';
    export function Svelte(init) {
      const chat = new Chat(init);
      chat.unmount = $effect.root(() => {
        $effect(() => init.transport.follow?.(chat));
      });
      flushSync();
      return chat;
    }`,
  6: `
    import { createOpenAI } from '@ai-sdk/openai';
    import { createTogetherAI } from '@ai-sdk/togetherai';
    import { React } from 'react.js';
    export const bindings = { React };
    export const providers = { openai: (options) => createOpenAI(options).chat, together: createTogetherAI };`,
  7: `
    import { createAnthropic } from '@ai-sdk/anthropic';
    import { createOpenAI } from '@ai-sdk/openai';
    import { createTogetherAI } from '@ai-sdk/togetherai';
    import { Svelte } from 'chat.svelte.js';
    import { React } from 'react.js';
    import { Vue } from 'vue.js';
    export const bindings = { React, Vue, Svelte };
    export const providers = {
      openai: (options) => createOpenAI(options).chat,
      together: createTogetherAI,
      anthropic: createAnthropic,
    };`,
};

const window = new Window();
const { document, Element, SVGElement, navigator } = window;
// Node's own has no setter
Object.defineProperty(globalThis, 'navigator', { value: navigator, configurable: true });
Object.assign(globalThis, { window, document, Element, SVGElement });

export async function loadSdk(major: 6 | 7): Promise<Sdk> {
  const resolveDir = major === 6 ? `${LIBRARIES}-6` : LIBRARIES;
  const transport = fileURLToPath(new URL('../../../lib/adapters/ai/transport.js', import.meta.url));
  const output = new URL(`sdk-${major}.mjs`, import.meta.url);
  const compiled = (source: string, filename: string): string =>
    filename.endsWith('.svelte.js') ? compileModule(source, { filename }).js.code : source;
  const setup = (plugin: PluginBuild): void => {
    plugin.onResolve({ filter: /./ }, ({ path, importer, kind }) => {
      if (path in SOURCES) return { path, namespace: 'source' };
      const isFromAdapter = path === 'ai' && importer.startsWith(join(transport, '..'));
      return isFromAdapter ? plugin.resolve(path, { kind, resolveDir }) : undefined;
    });
    plugin.onLoad({ filter: /./, namespace: 'source' }, ({ path }) => ({
      contents: compiled(SOURCES[path]!, path),
      resolveDir,
    }));
    plugin.onLoad({ filter: /\.svelte\.js$/ }, async ({ path }) => ({
      contents: compiled(await readFile(path, 'utf8'), path),
    }));
  };
  const contents = `
    export * from '${major}';
    export * as ai from 'ai';
    export { HalodChatTransport } from ${JSON.stringify(transport)};`;
  await build({
    stdin: { contents, resolveDir },
    outfile: fileURLToPath(output),
    bundle: true,
    minifyWhitespace: true,
    format: 'esm',
    conditions: ['svelte', 'production'],
    define: { 'process.env.NODE_ENV': '"production"' },
    plugins: [{ name: 'sdk', setup }],
  });
  return import(output.href);
}
