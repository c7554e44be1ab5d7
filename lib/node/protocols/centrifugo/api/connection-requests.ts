/** What a connection does when the server API, on any node, has sent a notice to the connections of its user. */

export type ConnectionNotice = {
  /** The one connection that is meant; '' for all except those of `whitelist`. */
  readonly client: string;
  readonly whitelist: readonly string[];
} & ({ readonly close: { readonly code: number; readonly reason: string } } | { readonly unsubscribe: string });

export interface NoticeReceiver {
  readonly clientId: string;
  disconnect(code: number, reason: string): void;
  /** '' stands for all channels. */
  unsubscribeByServer(channel: string): void;
}

/** The core calls this, so the connection acts a moment later. A text that is not a notice throws, and ends the sender's link. */
export function obey(connection: NoticeReceiver, text: string): void {
  const notice = JSON.parse(text) as ConnectionNotice;
  const { clientId } = connection;
  if ((notice.client !== '' && notice.client !== clientId) || notice.whitelist.includes(clientId)) return;
  queueMicrotask(() => {
    if ('close' in notice) connection.disconnect(notice.close.code, notice.close.reason);
    else connection.unsubscribeByServer(notice.unsubscribe);
  });
}
