/** Prints types and signatures, without the parts that only guide the compiler's inference. */
import { ReflectionKind } from 'typedoc';

const LINE_LENGTH_MAX = 80;
const INFERRED_PARAMETERS = new Set(['End', 'Key']);
const SIMPLER = [
  [/(?:OptionsArgument|Addressed)<(.*?)(?:, C)?, End, Key>/g, '$1'],
  [/ForPattern<P, (.*)>/g, '$1'],
  [/AskedAction<A>/g, 'Action'],
  [/\bNodeId\b|string & (?:\{\}|Object)/g, 'string'],
  [/<ArrayBufferLike>/g, ''],
  // the compiler orders a union of strings by their first use, which any change in lib could alter
  [
    /"[\w-]+"(?: \| "[\w-]+")+/g,
    (union) => (union.includes('"bad-json"') ? 'ErrorCode' : union.split(' | ').sort().join(' | ')),
  ],
];

export function typeText(type, isOptional = false) {
  const text = SIMPLER.reduce((text, [pattern, simpler]) => text.replace(pattern, simpler), String(type));
  return isOptional ? text.replace(/ \| undefined$/, '') : text;
}

export function typeParametersText({ typeParameters = [] }) {
  const shown = typeParameters
    .filter(({ name }) => !INFERRED_PARAMETERS.has(name))
    .map(({ name, type }) => (type ? `${name} extends ${typeText(type)}` : name));
  return shown.length === 0 ? '' : `<${shown.join(', ')}>`;
}

export function nameText({ name }) {
  return name.replace(/^\[/, '[Symbol.');
}

export function signatureText(signature) {
  const parameters = (signature.parameters ?? []).map(({ name, type, flags, defaultValue }) => {
    const isOptional = flags.isOptional || defaultValue !== undefined;
    return `${name.replace('__namedParameters', 'options')}${isOptional ? '?' : ''}: ${typeText(type, isOptional)}`;
  });
  const keyword = signature.kindOf(ReflectionKind.ConstructorSignature) ? 'new ' : '';
  const start = `${keyword}${nameText(signature)}${typeParametersText(signature)}(`;
  const end = `): ${typeText(signature.type)}`;
  const line = start + parameters.join(', ') + end;
  if (line.length <= LINE_LENGTH_MAX || parameters.length === 0) return line;
  return [start, ...parameters.map((parameter) => `  ${parameter},`), end].join('\n');
}

export function aliasText(alias) {
  const start = `type ${alias.name}${typeParametersText(alias)} =`;
  const line = `${start} ${typeText(alias.type)}`;
  if (line.length <= LINE_LENGTH_MAX) return line;
  if (alias.type.type !== 'union') return `${start}\n  ${typeText(alias.type)}`;
  return [start, ...alias.type.types.map((variant) => `  | ${typeText(variant)}`)].join('\n');
}
