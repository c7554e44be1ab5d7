/** The API key, if the cluster needs one. It is kept until the tab is closed, and only sent to this node. */

const STORAGE_KEY = 'halod-api-key';

export function apiKey(): string | null {
  return sessionStorage.getItem(STORAGE_KEY);
}

export function apiHeaders(): Record<string, string> {
  const key = apiKey();
  return key === null ? {} : { authorization: `Bearer ${key}` };
}

export function startKeyForm(form: HTMLFormElement, input: HTMLInputElement): void {
  form.addEventListener('submit', (event) => {
    event.preventDefault();
    sessionStorage.setItem(STORAGE_KEY, input.value.trim());
    input.value = '';
    form.hidden = true;
  });
}
