/** Options that decide who may do what. */
import { DAY, duration, flag, KiB, option, SECOND, secrets, text, YEAR } from './kinds.js';

export const SECURITY_OPTIONS = [
  option('clusterSecret', {
    placeholder: 'S',
    kind: secrets,
    default: [],
    help: 'secret with which nodes authenticate each other; repeatable',
  }),
  option('apiKey', {
    placeholder: 'K',
    kind: secrets,
    default: [],
    help: 'key that backends and operators send as Authorization: Bearer K; repeatable',
  }),
  option('tokenSecret', {
    placeholder: 'S',
    kind: secrets,
    default: [],
    help: "secret that verifies clients' JWTs (HS256); repeatable",
  }),
  option('tokenJwks', {
    placeholder: 'SOURCE',
    kind: text(4 * KiB),
    default: '',
    help: "URL or file of a JSON Web Key Set that verifies clients' JWTs",
  }),
  option('tokenAudience', {
    placeholder: 'NAME',
    kind: { type: 'list', itemsMax: 16 },
    default: [],
    help: 'audience that tokens must name, or * for any; required for tokens with an audience; repeatable',
  }),
  option('tokenIssuer', {
    placeholder: 'NAME',
    kind: text(2 * KiB),
    default: '',
    help: 'issuer (iss) that tokens must name; required with --token-jwks',
  }),
  option('tokenLifetimeMs', {
    kind: duration(60 * SECOND, YEAR),
    default: YEAR,
    help: 'maximum lifetime of a token',
  }),
  option('tokenRequireChannels', {
    kind: flag,
    default: false,
    help: 'refuse tokens without a "channels" claim',
  }),
  option('anonymous', {
    placeholder: 'PATTERN',
    kind: { type: 'flag-or-list', itemsMax: 256 },
    default: null,
    help: 'channels that visitors may read without a login; with no pattern, your app decides; repeatable',
    negativeHelp: 'refuse visitors without a warning, and also on an open node',
  }),
  option('usersMay', {
    placeholder: 'RIGHT',
    kind: { type: 'list', itemsMax: 256 },
    default: [],
    help: 'what every logged-in user may do: read:PATTERN or publish:PATTERN; repeatable',
  }),
  option('authUrl', {
    placeholder: 'URL',
    kind: text(2 * KiB),
    default: '',
    help: 'URL at which your app authenticates clients by their cookies, and authorizes them',
  }),
  option('authSubscriptions', {
    kind: flag,
    default: false,
    help: 'also ask --auth-url which channels each user is subscribed to',
  }),
  option('recheckEveryMs', {
    kind: { type: 'duration', minMs: 100, maxMs: 7 * DAY, orNever: true },
    default: 15 * 60 * SECOND,
    help: 'how often your app is asked again about each connected client; false for never',
  }),
  option('publishUrl', {
    placeholder: 'URL',
    kind: text(2 * KiB),
    default: '',
    help: 'URL at which your app accepts, changes or refuses each message from a client',
  }),
  option('tlsCert', {
    placeholder: 'FILE',
    kind: text(4 * KiB),
    default: '',
    help: 'serve https and wss with this certificate (PEM, with its chain); reloaded when the file changes',
  }),
  option('tlsKey', {
    placeholder: 'FILE',
    kind: text(4 * KiB),
    default: '',
    help: 'the private key of the certificate (PEM)',
  }),
  option('tlsCa', {
    placeholder: 'FILE',
    kind: text(4 * KiB),
    default: '',
    help: 'certificate authority (PEM) that verifies other nodes; default: those that the system trusts',
  }),
  option('mutualTls', {
    kind: flag,
    default: false,
    help: 'other nodes must show a certificate signed by --tls-ca',
  }),
  option('keyFile', {
    placeholder: 'FILE',
    kind: text(4 * KiB),
    default: '',
    help: "file for the node's private key, created at the first start; default: a file in --data",
  }),
  option('origins', {
    name: 'origin',
    placeholder: 'ORIGIN',
    kind: { type: 'list', itemsMax: 64 },
    default: [],
    help: 'only pages of this origin may use the node, such as https://*.example.com; repeatable',
  }),
  option('insecure', {
    kind: flag,
    default: false,
    help: 'start without secrets, and admit every client and node that no other option refuses',
  }),
];
