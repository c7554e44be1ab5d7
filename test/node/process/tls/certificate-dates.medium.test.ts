import { mock } from 'node:test';
import type { ExecutionContext } from 'ava';
import { Certificate } from '../../../../lib/node/process/tls/certificate.js';
import { testWithOpenssl } from '../../../needs.js';
import { Authority } from './certificates.js';

const DAY_MS = 86_400_000;

async function open(t: ExecutionContext, from: number, to: number) {
  const authority = await Authority.make(t);
  const files = await authority.issueForDays('node', from, to);
  const warnings: string[] = [];
  const certificate = new Certificate({ ...files, tlsCa: '', mutualTls: false }, (text) => warnings.push(text));
  await certificate.open();
  t.teardown(() => certificate.close());
  return { authority, certificate, warnings };
}

testWithOpenssl('a certificate for another host does not replace one for the host of the node', async (t) => {
  const authority = await Authority.make(t);
  const files = await authority.issue('node');
  const certificate = new Certificate({ ...files, tlsCa: '', mutualTls: false }, () => undefined);
  await certificate.open();
  certificate.close();
  certificate.setUrl('https://localhost:7400');
  const good = certificate.serverOptions.cert;
  // this one names only the host `node`
  await authority.issueForDays('node', -1, 5);
  await t.throwsAsync(certificate.reload(), { message: /is not for https:..localhost/ });
  t.is(certificate.serverOptions.cert, good);
  await authority.issue('node');
  t.true(await certificate.reload());
});

// one test, because it changes the clock of the process
testWithOpenssl(
  'a certificate that has expired or is not valid yet is used only if there is no valid one',
  async (t) => {
    mock.timers.enable({ apis: ['setInterval'] });
    t.teardown(() => mock.reset());
    const { authority, certificate, warnings } = await open(t, -3, -2);
    t.regex(warnings.pop()!, /--tls-cert expired at/);
    await authority.issueForDays('node', -1, 5);
    t.true(await certificate.reload());
    const good = certificate.serverOptions.cert;

    await authority.issueForDays('node', -2, -1);
    await t.throwsAsync(certificate.reload(), { message: /expired at/ });
    await authority.issueForDays('node', 1, 10);
    await t.throwsAsync(certificate.reload(), { message: /is not valid before/ });
    t.is(certificate.serverOptions.cert, good);

    const start = Date.now();
    const now = mock.method(Date, 'now', () => start + 2 * DAY_MS);
    mock.timers.tick(60_000);
    await new Promise<void>((resolve) => certificate.onRenewal(resolve));
    t.not(certificate.serverOptions.cert, good);

    warnings.length = 0;
    now.mock.mockImplementation(() => start + 11 * DAY_MS);
    mock.timers.tick(180_000);
    t.is(warnings.length, 1);
    t.regex(warnings[0]!, /expired at .*until the file is replaced/);
  },
);
