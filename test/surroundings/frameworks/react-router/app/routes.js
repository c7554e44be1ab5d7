export default [{ path: 'news', file: 'news.js' }];
