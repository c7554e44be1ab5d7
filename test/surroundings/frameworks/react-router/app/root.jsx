export default () => 'News';
