import type { Authenticate, Authorize, OnPublish } from 'halod';

// This login is a stand-in: anyone can set the cookie `user`. Check your own session here before you deploy.
// To try the app, run `document.cookie = 'user=alice'` in the browser's console, and reload.
export const authenticate: Authenticate = (request) => {
  const user = request.headers.cookie?.match(/\buser=(\w+)/)?.[1];
  return user ? { user } : null;
};

const members = new Map([['news', ['alice', 'bob']]]); // stands in for your database

// Nest's guards do not run for /halod, so only this function keeps other users out.
export const authorize: Authorize = ({ user }, _action, channel) => members.get(channel)?.includes(user) ?? false;

export const onPublish: OnPublish = (who, _channel, data) => ({ data: { text: `${who.user} says ${data.text}` } });
