/** Renders a `PageContent` with Svelte, which needs one build for the server and one for the page. */

import type { UiLibrary } from './library.js';
import { loadSvelte } from './svelte-build.js';

const COMPONENTS: Record<string, string> = {
  'Page.svelte': `
    <script>
      import Provider from 'Provider.svelte';
      let { first } = $props();
      let content = $state.raw(first);
      export const update = (next) => (content = next);
    </script>
    {#key content.login}<Provider {...content} />{/key}`,
  'Provider.svelte': `
    <script>
      import { provideHalod } from 'halod/svelte';
      import Call from 'Call.svelte';
      let { options, calls } = $props();
      provideHalod(options);
    </script>
    {#each calls as call, i (call.hook + i)}<Call {...calls[i]} />{/each}`,
  'Call.svelte': `
    <script>
      import * as hooks from 'halod/svelte';
      import Call from 'Call.svelte';
      let { hook, channel, second, third, text, each } = $props();
      const result = hooks[hook](() => channel, hook === 'useMessages' ? second : () => second, third);
    </script>
    <p>{text(result)}</p>
    {#each (each && result.channels?.flatMap(each)) ?? [] as call (call.hook + call.channel)}<Call {...call} />{/each}`,
};

const ENTRIES = {
  server: `
    import { render } from 'svelte/server';
    export const renderOnServer = async (first) => render(Page, { props: { first } }).body;`,
  client: `
    import * as svelte from 'svelte';
    export function hydrate(target, first) {
      const page = svelte.hydrate(Page, { target, props: { first }, recover: false });
      return { update: async (next) => svelte.flushSync(() => page.update(next)), unmount: () => svelte.unmount(page) };
    }`,
};

function load(generate: keyof typeof ENTRIES): Promise<Pick<UiLibrary, 'renderOnServer' | 'hydrate'>> {
  return loadSvelte('svelte', generate, `import Page from 'Page.svelte'; ${ENTRIES[generate]}`, COMPONENTS);
}

export const library: UiLibrary = {
  name: 'Svelte',
  canHide: false,
  ...(await load('server')),
  ...(await load('client')),
};
