// This login is a stand-in: anyone can set the cookie `user`. Check your own session here before you deploy.
// To try the app, run `document.cookie = 'user=alice'` in the browser's console, and reload.
export function authenticate(request) {
  const user = request.headers.cookie?.match(/\buser=(\w+)/)?.[1];
  return user ? { user } : null;
}

const members = new Map([['news', ['alice', 'bob']]]); // stands in for your database

// Next.js's proxy and middleware do not run for /halod, so only this function keeps other users out.
export function authorize({ user }, _action, channel) {
  return members.get(channel)?.includes(user) ?? false;
}

export function onPublish(who, _channel, data) {
  return { data: { text: `${who.user} says ${data.text}` } };
}
