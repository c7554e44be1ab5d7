/** Renders a `PageContent` with Vue. A hook gets its channel as a ref, and its second argument as a getter. */
import { type App, type Component, computed, createSSRApp, h, KeepAlive, nextTick, proxyRefs, shallowRef } from 'vue';
import { renderToString } from 'vue/server-renderer';
import * as hooks from '../../lib/vue/index.js';
import { type AnyHook, childrenOf, type HookCall, type PageContent, type UiLibrary } from './library.js';

const Call: Component<{ call: HookCall }> = {
  props: ['call'],
  setup(props: { call: HookCall }) {
    const { hook, second, third } = props.call;
    const use = Reflect.get(hooks, hook) as unknown as AnyHook;
    const result = use(
      computed(() => props.call.channel),
      hook === 'useMessages' ? second : () => props.call.second,
      third,
    );
    const fields = result && proxyRefs(result);
    return () => [
      h('p', props.call.text(fields)),
      ...childrenOf(props.call, fields).map(([key, call]) => h(Call, { key, call })),
    ];
  },
};

function appOf(content: () => PageContent): App {
  const Calls = {
    render: () =>
      h(
        'div',
        content().calls.map((call, i) => h(Call, { key: call.hook + i, call })),
      ),
  };
  const children = () => h(KeepAlive, null, [content().isHidden ? h('hr') : h(Calls)]);
  return createSSRApp({
    render: () => h(hooks.HalodProvider, { key: content().login, ...content().options }, children),
  });
}

export const library: UiLibrary = {
  name: 'Vue',
  canHide: true,
  renderOnServer: (content) => renderToString(appOf(() => content)),
  hydrate(target, first) {
    const content = shallowRef(first);
    const app = appOf(() => content.value);
    app.mount(target);
    const update = (next: PageContent): Promise<void> => {
      content.value = next;
      return nextTick();
    };
    return { update, unmount: () => app.unmount() };
  },
};
