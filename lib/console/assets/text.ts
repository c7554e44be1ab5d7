/** Shows text that users and other nodes have chosen, so that it can neither become HTML nor change the text around it. */

/** Characters that are invisible, or reverse the direction of what follows. */
const CONTROLS = /[\p{Control}\p{Bidi_Control}\p{Line_Separator}\p{Paragraph_Separator}]/gu;
const JSON_STRING = /("(?:[^"\\]|\\.)*")/;

export function textElement(tag: string, text: string, className = ''): HTMLElement {
  const element = document.createElement(tag);
  element.textContent = text.replace(CONTROLS, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);
  element.className = className;
  return element;
}

/** Each string is isolated, because Hebrew or Arabic in one would otherwise reorder the fields after it. */
export function jsonElement(data: unknown): HTMLElement {
  const element = document.createElement('span');
  for (const part of String(JSON.stringify(data)).split(JSON_STRING))
    element.append(textElement(part.startsWith('"') ? 'bdi' : 'span', part));
  return element;
}

/** A cell of a table. A narrow screen has no head of the table, and shows the label in each cell. */
export function fact(label: string, text: string): HTMLElement {
  const cell = textElement('td', text);
  cell.dataset['label'] = label;
  return cell;
}
