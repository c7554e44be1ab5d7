/**
 * `import { createExtension } from 'halod/hocuspocus'`: Hocuspocus servers share documents, cursors and stateless messages
 * through the halod nodes in their processes.
 */
import type { Document, Extension } from '@hocuspocus/server';
import type { Node } from '../../index.js';
import { checkVersions } from '../../libraries/versions.js';
import { isFromOthers, SharedDocument } from './shared-document.js';

checkVersions('@hocuspocus/server', 'yjs', 'y-protocols');

/** The options of `createExtension`. */
export interface ExtensionOptions<Context> {
  /** Returns the user of a connection, given what your `onAuthenticate` has returned. Changes then count as that user's memory. */
  readonly userOf?: (context: Context) => string | undefined;
}

/**
 * Creates an extension through which Hocuspocus servers share documents, cursors and stateless messages. Close the
 * Hocuspocus server before the node.
 * @example
 * ```ts
 * import { Server } from '@hocuspocus/server';
 * import { createExtension } from 'halod/hocuspocus';
 *
 * const hocuspocus = new Server({ extensions: [createExtension(node)] });
 * ```
 */
export function createExtension<Context>(node: Node, { userOf }: ExtensionOptions<Context> = {}): Extension {
  const documents = new WeakMap<Document, SharedDocument>();
  return {
    // run before the extensions that load and store documents
    priority: 1_000,
    async onLoadDocument({ document, instance }) {
      const shared = new SharedDocument(node, document);
      documents.set(document, shared);
      // unsubscribe if another extension fails to load the document
      instance.loadingDocuments.get(document.name)?.catch(() => shared.close());
      await shared.beforeLoad();
    },
    afterLoadDocument: async ({ document }) => documents.get(document)?.afterLoad(),
    async onChange({ document, update, transactionOrigin, connection }) {
      if (isFromOthers(transactionOrigin)) return;
      await documents.get(document)?.sendUpdate(update, (connection && userOf?.(connection.context)) ?? '');
    },
    async onAwarenessUpdate({ document, added, updated, removed, transactionOrigin }) {
      if (!isFromOthers(transactionOrigin))
        await documents.get(document)?.sendCursors([...added, ...updated, ...removed]);
    },
    beforeBroadcastStateless: async ({ document, payload }) => documents.get(document)?.send({ stateless: payload }),
    onStoreDocument: async ({ document }) => documents.get(document)?.beforeStore(),
    afterStoreDocument: async ({ document }) => documents.get(document)?.send({ step: 'stored' }),
  };
}
