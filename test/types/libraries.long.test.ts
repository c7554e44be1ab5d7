/** The package's types compile in an app that also checks the types of its libraries, because it does not set `skipLibCheck`. */
import test from 'ava';
import { compile } from './compile.js';

test.serial(
  'a page, with or without React, compiles with the ES2023 library, without the types of Node.js and without casts',
  async (t) => {
    const code = `
    import { connect } from 'halod/client';
    const client = connect<{ note: string }>('/halod');
    client.on('message', (m) => m.data.note.trim());
    const room = client.subscribe<{ text: string }>('room');
    room.on('message', (m) => m.data.text.trim());
    for await (const m of room) m.data.text.trim();
    const { messages } = await room.history({ limit: 3 });
    messages[0]?.data.text.trim();
    await room.publish({ text: 'hi' });
    // @ts-expect-error the text is missing
    await room.publish({});
  `;
    t.is(
      await compile({
        files: { 'page.ts': code, 'react.ts': `import 'halod/react';` },
        flags: ['--lib', 'es2023,dom'],
        packages: ['@types/react', 'csstype'],
      }),
      '',
    );
  },
);

test.serial('an app server with an embedded halod node needs only the types of Node.js', async (t) => {
  const code = `
    import { createNode } from 'halod';
    import { publisher } from 'halod/client';
    const node = await createNode({ port: 0 });
    await publisher(node.url).publish('room', { text: 'hi' });
    for await (const m of node.subscribe<{ text: string }>('room', { last: 1 })) if (m.data.text.trim()) break;
    (await node.history<{ text: string }>('room')).messages[0]?.data.text.trim();
    await node.close();
  `;
  t.is(
    await compile({
      files: { 'server.ts': code },
      flags: ['--lib', 'es2023'],
      packages: ['@types/node', 'undici-types'],
    }),
    '',
  );
});
