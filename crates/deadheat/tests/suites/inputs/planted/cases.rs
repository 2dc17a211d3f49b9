#[link(name = "planted")]
unsafe extern "C" {
    safe fn planted(number: i32) -> i32;
}

#[test]
fn test1() {
    assert_eq!(planted(1), 0);
}

#[test]
fn test2() {
    assert_eq!(planted(2), 0);
}

#[test]
fn test3() {
    assert_eq!(planted(3), 0);
}
