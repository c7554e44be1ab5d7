/** The board example in a browser, with three instances of its server behind one address, one of which is killed. */
import type { Browser, Page } from 'playwright-core';
import { launch, openPage } from '../console/chromium.js';
import { testWithChromium } from '../needs.js';
import { balance } from '../node/balancer.js';
import { startBalancer } from '../node/entrances/sockets/services.js';
import { KEY, startInstances } from './instances.js';

/** Each note as all users should see it: its text, who edits it, and its reactions. */
function notesOn(page: Page): Promise<string> {
  return page.locator('article').evaluateAll((notes) =>
    notes
      .map((note) => [
        note.querySelector('textarea')!.value,
        ...Array.from(note.querySelectorAll('mark, button'), (part) => part.textContent),
      ])
      .map((parts) => parts.join(' ').replace(/\s+/g, ' ').trim())
      .join(' | '),
  );
}

async function untilAllShow(pages: readonly Page[], notes: string): Promise<string[]> {
  for (const end = performance.now() + 60_000; ; await pages[0]!.waitForTimeout(50)) {
    const shown = await Promise.all(pages.map(notesOn));
    if (shown.every((each) => each === notes) || performance.now() > end) return shown;
  }
}

async function visit(browser: Browser, url: string, user: string): Promise<Page> {
  const { page } = await openPage(browser, `${url}/?user=${user}`);
  await page.locator('output', { hasText: user }).waitFor();
  return page;
}

const note = (page: Page, index: number) => page.locator('article').nth(index);

testWithChromium(
  'the pages of a board agree, and one user edits a note, through a kill, a reload and a network cut',
  async (t) => {
    const instances = await startInstances(t, 'board');
    const ports = instances.map(({ port }) => port);
    const { url } = await balance(t, ports);
    const browser = await launch();
    t.teardown(() => browser.close());
    const [ann, bob, eve] = [
      await visit(browser, url, 'Ann'),
      await visit(browser, url, 'Bob'),
      await visit(browser, url, 'Eve'),
    ];
    const allShow = async (pages: Page[], notes: string) =>
      t.deepEqual(new Set(await untilAllShow(pages, notes)), new Set([notes]));

    await eve.getByText('Ideas').click();
    await ann.getByText('New note').click();
    await note(ann, 0).getByRole('textbox').fill('Write the post');
    await note(bob, 0).getByText('👍').click();
    await allShow([ann, bob], 'Write the post Ann is editing 👍 1 ❤️ 🎉');
    t.true(await note(bob, 0).getByRole('textbox').isDisabled());
    await ann.locator('.cursor', { hasText: 'Bob' }).waitFor();
    t.is(await ann.locator('.cursor', { hasText: 'Ann' }).count(), 0);

    const headers = { authorization: `Bearer ${KEY}` };
    const located = await fetch(`${url}/halod/v1/locate/board:Launch`, { headers });
    const { owner } = (await located.json()) as { owner: { url: string } };
    await bob.getByText('New note').click();
    await note(bob, 1).getByRole('textbox').pressSequentially('Book ');
    const typing = note(bob, 1).getByRole('textbox').pressSequentially('a large room', { delay: 40 });
    instances.find(({ port }) => port === Number(new URL(owner.url).port))!.process.kill('SIGKILL');
    for (const emoji of ['👍', '🎉']) await note(ann, 0).getByText(emoji).click();
    await typing;
    await note(bob, 0).getByText('👍').click();
    const notes = 'Write the post 👍 1 ❤️ 🎉 1 | Book a large room 👍 ❤️ 🎉';
    await allShow([ann, bob], notes);

    await eve.locator('nav b', { hasText: '2' }).waitFor();
    await eve.getByText('Launch').click();
    const late = await visit(browser, url, 'Joe');
    await allShow([ann, bob, eve, late], notes);

    // a user who leaves no longer blocks a note
    await note(eve, 1).getByRole('textbox').focus();
    await late.getByText('Eve is editing').waitFor();
    await eve.close();
    await allShow([ann, bob, late], notes);

    // nor does a user who reloads
    await note(ann, 1).getByRole('textbox').focus();
    await late.getByText('Ann is editing').waitFor();
    await ann.reload();
    await allShow([ann, bob, late], notes);

    // what a user types during a network cut does not overwrite the next editor's text, or unlock the note
    const network = await startBalancer(t, [{ url }]);
    const kim = await visit(browser, network.url, 'Kim');
    await note(kim, 1).getByRole('textbox').fill('Before the cut');
    await allShow([kim, bob], notes.replace('Book a large room', 'Before the cut Kim is editing'));
    network.bytesUntilCut = () => 0;
    network.cut();
    await note(kim, 1).getByRole('textbox').fill('During the cut');
    await note(bob, 1).getByRole('textbox').fill('Taken over');
    const takenOver = notes.replace('Book a large room', 'Taken over Bob is editing');
    await allShow([bob, late], takenOver);
    // messages keep their order, so this reaction shows that Kim's text has arrived
    await note(kim, 0).getByText('❤️').click();
    network.bytesUntilCut = () => Number.POSITIVE_INFINITY;
    await allShow([kim, bob, late], takenOver.replace('❤️', '❤️ 1'));
    t.is(await kim.getByRole('alert').textContent(), 'Arrived too late: During the cut');
  },
);
