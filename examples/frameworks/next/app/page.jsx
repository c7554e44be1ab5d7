'use client';
import { HalodProvider, useChannel } from 'halod/react';

function News() {
  const { messages, status, publish } = useChannel('news', { last: 10 });
  return (
    <main>
      <p>{status}</p>
      <button type="button" onClick={() => publish({ text: 'hello' })}>
        Say hello
      </button>
      <ul>
        {messages.map((message) => (
          <li key={message.id}>{message.data.text}</li>
        ))}
      </ul>
    </main>
  );
}

export default function Page() {
  return (
    <HalodProvider url="/halod">
      <News />
    </HalodProvider>
  );
}
