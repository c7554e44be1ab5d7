/** What a connection does when the server API, on any node, has sent a notice to the connections of its user. */

export type ConnectionNotice = {
  /** The id of the target connection; '' for all except those in `whitelist`. */
  readonly client: string;
  readonly whitelist: readonly string[];
} & ({ readonly close: { readonly code: number; readonly reason: string } } | { readonly unsubscribe: string });

export interface NoticeReceiver {
  readonly clientId: string;
  disconnect(code: number, reason: string): void;
  /** '' stands for all channels. */
  unsubscribeByServer(channel: string): void;
}

/** Acts in a microtask, to avoid re-entering the core. Throws for a malformed notice, which closes the sender's link. */
export function applyNotice(connection: NoticeReceiver, text: string): void {
  const notice = JSON.parse(text) as ConnectionNotice;
  const { clientId } = connection;
  if ((notice.client !== '' && notice.client !== clientId) || notice.whitelist.includes(clientId)) return;
  queueMicrotask(() => {
    if ('close' in notice) connection.disconnect(notice.close.code, notice.close.reason);
    else connection.unsubscribeByServer(notice.unsubscribe);
  });
}
